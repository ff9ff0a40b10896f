// The settings of namespaces: one metadata row each (docs/reference/formats.md), which every server mirrors in memory.

import { Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { effectiveRule } from '../../base/names/keep-rule.js';
import { checkNamespace, covers, isWriteOnceIn, type NamespaceSettings } from '../../base/names/namespace.js';
import type { Random } from '../../base/random.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import { prefixRange, textKey, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';

/** Namespaces that have settings. Every server keeps them in memory. */
const configuredNamespacesCountMax = 1000;
/** Longest lifetime of public files in caches: a year. */
const maxAgeSecondsMax = 365 * 24 * 3600;

export const namespacesPrefix = 'namespace/settings/';

const keptCount = Type.Optional(Type.Integer({ minimum: 1 }));
/** A rule with an unknown clause is malformed, since applying the others would remove too much. */
const keepRule = Type.Object(
  { last: keptCount, daily: keptCount, weekly: keptCount, monthly: keptCount, withinSeconds: keptCount },
  { minProperties: 1, additionalProperties: false },
);

const settingsRow = Type.Object({
  fallback: Type.Optional(Type.String()),
  isWriteOnce: Type.Optional(Type.Boolean()),
  isPublic: Type.Optional(Type.Boolean()),
  maxAgeSeconds: Type.Optional(Type.Integer({ minimum: 1 })),
  logsWrites: Type.Optional(Type.Boolean()),
  quotaBytes: Type.Optional(Type.Integer({ minimum: 1 })),
  keep: Type.Optional(keepRule),
  timedKeep: Type.Optional(keepRule),
});

export interface NamespaceCatalogDeps {
  readonly kv: KvStore;
  /** The rows under `namespacesPrefix`. */
  readonly rows: FollowedRows;
  readonly clock: Clock;
  readonly random: Random;
}

export class NamespaceCatalog {
  #all: readonly NamespaceSettings[] = [];

  constructor(private readonly deps: NamespaceCatalogDeps) {
    const read = () => {
      const all = [...deps.rows.under(namespacesPrefix)].map(decodeSettings);
      // A server that cannot follow the settings may have missed that a namespace is no longer public.
      this.#all = (deps.rows.isCurrent ? all : all.map((settings) => ({ ...settings, isPublic: undefined }))).sort(
        byNamespace,
      );
    };
    deps.rows.onChange(read);
    read();
  }

  /** By name. The array is replaced on every change. */
  get all(): readonly NamespaceSettings[] {
    return this.#all;
  }

  /** False while the server may be missing changes. */
  get isCurrent(): boolean {
    return this.deps.rows.isCurrent;
  }

  /** What `all` would be after `change`. */
  allAfter(changes: NamespaceSettings): NamespaceSettings[] {
    checkNamespace(changes.namespace.replace(/\/\*$/, ''));
    const before = this.#all.find(({ namespace }) => namespace === changes.namespace);
    return [...this.#all.filter((each) => each !== before), changed(before, changes)].sort(byNamespace);
  }

  isPublic(name: string): boolean {
    return this.#all.some(({ namespace, isPublic }) => isPublic && covers(namespace, name));
  }

  isWriteOnce(name: string): boolean {
    return isWriteOnceIn(this.#all, name);
  }

  /**
   * Changes the settings that are not undefined; an empty text, false and 0 turn one off. The change is in effect on this
   * server when the call returns. Throws `invalid_argument`, or `no_space` above `configuredNamespacesCountMax`.
   * Throws `failed_precondition` for making a namespace private inside a public one.
   */
  async change(changes: NamespaceSettings): Promise<NamespaceSettings> {
    const { kv } = this.deps;
    checkNamespace(changes.namespace.replace(/\/\*$/, ''));
    if (changes.isPublic === false) await this.#refuseInsidePublic(changes.namespace);
    const key = textKey(namespacesPrefix + changes.namespace);
    return untilCommitted(this.deps, async () => {
      const item = await kv.get(key);
      const settings = changed(item && decodeSettings(item), changes);
      const { namespace, ...row } = settings;
      const isEmpty = Object.values(row).every((value) => value === undefined);
      if (item === undefined && isEmpty) return settings;
      if (item === undefined && this.#all.length >= configuredNamespacesCountMax) {
        throw new CairnError('no_space', `the limit of ${this.#all.length} namespaces with settings is reached`);
      }
      const operation: Operation = isEmpty
        ? { kind: 'delete', range: { start: key } }
        : { kind: 'put', key, value: encodeSettings(row) };
      const { succeeded, revision } = await kv.txn({ compares: [unchanged(key, item)], success: [operation] });
      if (!succeeded) return undefined;
      await this.#mirrored(revision);
      return settings;
    });
  }

  /** Reads the rows, because the mirror may lag behind another server's change. */
  async #refuseInsidePublic(inner: string): Promise<void> {
    for await (const row of rowsIn(this.deps.kv, prefixRange(textKey(namespacesPrefix)))) {
      const { namespace, isPublic } = decodeSettings(row);
      if (!isPublic || namespace === inner || !covers(namespace, inner)) continue;
      const cause = `${JSON.stringify(inner)} is inside the public namespace ${JSON.stringify(namespace)}`;
      throw new CairnError('failed_precondition', `${cause}: make that one private, or move the data out of it`);
    }
  }

  /** Also resolves while the watch is down, after which all rows are read again. */
  #mirrored(revision: number): Promise<void> {
    const { rows } = this.deps;
    return new Promise((resolve) => {
      const check = () => {
        if (rows.isCurrent && rows.revision < revision) return;
        stop();
        resolve();
      };
      const stop = rows.onChange(check);
      check();
    });
  }
}

function byNamespace(a: NamespaceSettings, b: NamespaceSettings): number {
  return a.namespace < b.namespace ? -1 : 1;
}

function changed(before: NamespaceSettings | undefined, changes: NamespaceSettings): NamespaceSettings {
  const { namespace } = changes;
  const settings = {
    namespace,
    fallback: (changes.fallback ?? before?.fallback) || undefined,
    isWriteOnce: (changes.isWriteOnce ?? before?.isWriteOnce) || undefined,
    isPublic: (changes.isPublic ?? before?.isPublic) || undefined,
    maxAgeSeconds: (changes.maxAgeSeconds ?? (changes.isPublic !== false && before?.maxAgeSeconds)) || undefined,
    logsWrites: (changes.logsWrites ?? before?.logsWrites) || undefined,
    quotaBytes: (changes.quotaBytes ?? before?.quotaBytes) || undefined,
    keep: effectiveRule(changes.keep ?? before?.keep),
  };
  const { fallback, isPublic, quotaBytes, maxAgeSeconds = 0 } = settings;
  if (maxAgeSeconds > maxAgeSecondsMax)
    throw new CairnError('invalid_argument', 'the max age must not exceed 365 days');
  if (maxAgeSeconds > 0 && !isPublic) {
    throw new CairnError('invalid_argument', 'only a namespace that is itself public can have a max age');
  }
  if (fallback !== undefined) checkNamespace(fallback);
  if (fallback === namespace) throw new CairnError('invalid_argument', 'a namespace cannot fall back to itself');
  if (!Number.isSafeInteger(quotaBytes ?? 0)) throw new CairnError('invalid_argument', 'the quota is too large');
  if (namespace.endsWith('/*') && isPublic) {
    const advice = `set that on ${JSON.stringify(namespace.slice(0, -2))}`;
    throw new CairnError('invalid_argument', `a namespace with * cannot be public: ${advice}`);
  }
  return settings;
}

/** A rule with `withinSeconds` is stored in a field of its own, beside a `keep` that keeps all versions. */
function encodeSettings(row: Omit<NamespaceSettings, 'namespace'>): Uint8Array {
  const stored = row.keep?.withinSeconds ? { ...row, keep: { last: 2 ** 32 - 1 }, timedKeep: row.keep } : row;
  return Buffer.from(JSON.stringify(stored));
}

/** An admin can write any row. One that is malformed protects its namespace, and opens nothing. */
function decodeSettings({ key, value }: KeyValue): NamespaceSettings {
  const namespace = Buffer.from(key).toString().slice(namespacesPrefix.length);
  try {
    const { timedKeep, ...row } = Value.Decode(settingsRow, JSON.parse(Buffer.from(value).toString()));
    return { ...row, keep: timedKeep ?? row.keep, namespace };
  } catch {
    return { namespace, isWriteOnce: true };
  }
}
