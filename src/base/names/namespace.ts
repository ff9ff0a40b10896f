// Namespaces group the names of files, trees, pins, streams, git-lfs repositories and cache keys. A namespace covers
// itself and every name below `NAMESPACE/`. Names are compared byte by byte: nothing is decoded, normalized or resolved,
// so `team/../other` is a name of `team` like any other.

import { CairnError } from '../errors.js';
import type { KeepRule } from './keep-rule.js';

const namespaceCharactersMax = 128;
/** The least that a version, an upload, a pin, a stream, or an object or lock of git-lfs counts in a quota. */
const quotaRowBytesMin = 1024;

/** The settings of a namespace. They also apply below it. */
export interface NamespaceSettings {
  /** A last segment of `*` stands for each namespace directly below the others. */
  readonly namespace: string;
  /** The namespace in which a cache key is looked up after a miss. */
  readonly fallback?: string | undefined;
  /** Names keep their first content, and only admins can delete them. */
  readonly isWriteOnce?: boolean | undefined;
  /** Callers without credentials may read. */
  readonly isPublic?: boolean | undefined;
  /** How long browsers and proxies may cache the files of a public namespace. */
  readonly maxAgeSeconds?: number | undefined;
  /** The audit log gets a line for each write. */
  readonly logsWrites?: boolean | undefined;
  /** In logical bytes. */
  readonly quotaBytes?: number | undefined;
  /** The server prunes the versions of files and named trees by this rule. In a change, `{}` removes the rule. */
  readonly keep?: KeepRule | undefined;
}

/** The versions that keep rules would remove. */
export interface PrunePreview {
  /** The files and named trees that would lose versions. */
  readonly names: number;
  readonly versions: number;
  /** Logical bytes, of which the remaining versions may share many. */
  readonly bytes: number;
  /** Further versions, which stay only until `withinSeconds` or a grace period ends. Absent if there are none. */
  readonly laterVersions?: number;
}

/** The quota of one namespace, whose name has no `*`. */
export interface NamespaceQuota {
  readonly namespace: string;
  readonly quotaBytes: number;
}

/** The cache keys that one server has deleted since it started, to keep a namespace within its quota. */
export interface QuotaEvictions {
  readonly keys: number;
  /** The median time since their writing, for the keys that it deleted last. */
  readonly ageSeconds: number;
}

/** Bytes that count in a name's quotas while they arrive. */
export interface QuotaReservation {
  /** Raises the reservation to this size. Calls must not overlap. Throws `no_space`, and then releases all of it. */
  growTo(bytes: number): Promise<void>;
  /** Runs the commit of the reserved bytes, which then count as written. */
  commit<T>(write: () => Promise<T>): Promise<T>;
  /** Idempotent, and does nothing after `commit`. */
  release(): void;
}

/** What metadata rows with this much content count in a quota. The minimum bounds the number of rows. */
export function rowCost(bytes: number, rowsCount = 1): number {
  return Math.max(bytes, rowsCount * quotaRowBytesMin);
}

/** What a row's count in a quota gains when its content grows by `addedBytes`. */
export function growthCost(bytes: number, addedBytes: number): number {
  return rowCost(bytes + addedBytes) - rowCost(bytes);
}

/** What the settings demand of a write to a name, whichever protocol it comes from. */
export interface WriteRules {
  isWriteOnce(name: string): boolean;
  keepRuleOf(name: string): KeepRule | undefined;
  /** Throws `no_space` if these bytes would exceed a quota. Bytes that are `movedFrom` a name are free in its namespaces. */
  checkQuota(name: string, bytes: number, movedFrom?: string): Promise<void>;
  /** Like `checkQuota`, and then commits. The bytes count from the start, so that concurrent writes cannot overshoot. */
  charge<T>(name: string, bytes: number, commit: () => Promise<T>, movedFrom?: string): Promise<T>;
  /** Returns an empty reservation, or undefined if the name has no quota. */
  reserve(name: string): QuotaReservation | undefined;
  /**
   * Reports that bytes of this name no longer count, or can be pruned, so that the next write can use them. `bytesMax` is
   * at least their `rowCost`. Without it, the next write that does not fit waits for a count.
   */
  onFreed?(name: string, bytesMax?: number): void;
  /** Throws `too_large` for a file or tree that would only displace a whole cache. Undefined without such a bound. */
  readonly checkSize?: ((bytes: number) => void) | undefined;
}

export const noWriteRules: WriteRules = {
  isWriteOnce: () => false,
  keepRuleOf: () => undefined,
  checkQuota: async () => {},
  charge: (_name, _bytes, commit) => commit(),
  reserve: () => undefined,
};

/** An option of listings. */
export interface Within {
  /** Only the names in these namespaces, of which none is below another. Undefined stands for all names. */
  readonly within?: readonly string[] | undefined;
}

/** The name of Bazel's default instance in grants and settings. */
export const defaultInstanceName = '_bazel';

/** Whether a namespace of cache keys starts with a gateway that stores keys. */
export function hasGateway(keyNamespace: string): boolean {
  return /^(bazel|http|turbo|nx|dir)\//.test(keyNamespace);
}

/** Removes the gateway from a namespace of cache keys, such as `bazel/main`. */
export function withoutGateway(keyNamespace: string): string {
  return keyNamespace === 'bazel/' ? defaultInstanceName : keyNamespace.slice(keyNamespace.indexOf('/') + 1);
}

/** The namespace of cache keys that has the results of a Bazel instance. */
export function instanceNamespace(instance: string): string {
  return instance === defaultInstanceName ? 'bazel/' : `bazel/${instance}`;
}

/** The end of a key of the `http` gateway that is an action result of Bazel. */
export const httpResultKey: RegExp = /(?:^|\/)ac\/[0-9a-f]{64}$/;

/** If a key of the `http` gateway is an action result, the `bazel` namespace that has it too. */
export function resultNamespaceOf(keyNamespace: string, key: string): string | undefined {
  if (!keyNamespace.startsWith('http/') || keyNamespace === 'http/' || !httpResultKey.test(key)) return undefined;
  const path = `${withoutGateway(keyNamespace)}/${key}`;
  return instanceNamespace(path.slice(0, path.lastIndexOf('/ac/')));
}

export function covers(namespace: string, name: string): boolean {
  return name.startsWith(namespace) && (name.length === namespace.length || name[namespace.length] === '/');
}

/** Whether one of the namespaces covers the name. Undefined stands for all names. */
export function isWithin(namespaces: readonly string[] | undefined, name: string): boolean {
  return namespaces === undefined || namespaces.some((namespace) => covers(namespace, name));
}

/** Whether the namespaces cover no name that starts with the prefix. Undefined stands for all names. */
export function coverNothingUnder(namespaces: readonly string[] | undefined, prefix: string): boolean {
  return namespaces?.every((namespace) => !namespace.startsWith(prefix) && !covers(namespace, prefix)) ?? false;
}

/** Returns the namespace of this name to which the settings apply, with `*` replaced; undefined if they do not apply. */
export function matchedNamespace({ namespace }: NamespaceSettings, name: string): string | undefined {
  if (!namespace.endsWith('/*')) return covers(namespace, name) ? namespace : undefined;
  const start = namespace.length - 1;
  if (name.length === start || !name.startsWith(namespace.slice(0, start))) return undefined;
  const end = name.indexOf('/', start);
  return end < 0 ? name : name.slice(0, end);
}

/** Whether the settings change how cache keys are read or written. Each caller that they concern carries them. */
export function affectsKeys({ fallback, isWriteOnce, quotaBytes, logsWrites }: NamespaceSettings): boolean {
  return Boolean(fallback || isWriteOnce || quotaBytes || logsWrites);
}

export function isWriteOnceIn(all: readonly NamespaceSettings[] | undefined, name: string): boolean {
  return all?.some((settings) => settings.isWriteOnce && matchedNamespace(settings, name) !== undefined) === true;
}

/** The rule of the innermost namespace that has one, where a name replaces its `*`. A write-once name has none. */
export function keepRuleIn(all: readonly NamespaceSettings[], name: string): KeepRule | undefined {
  // Of the namespaces that match one name, the inner ones sort last.
  const rule = all.findLast((settings) => settings.keep && matchedNamespace(settings, name) !== undefined)?.keep;
  return rule && !isWriteOnceIn(all, name) ? rule : undefined;
}

/** The quotas that apply to a name. A namespace's own quota replaces that of its `*`, which sorts before it in `all`. */
export function quotasOf(all: readonly NamespaceSettings[], name: string): NamespaceQuota[] {
  const quotas: NamespaceQuota[] = [];
  for (const settings of all) {
    const { quotaBytes } = settings;
    const namespace = quotaBytes && matchedNamespace(settings, name);
    if (!namespace) continue;
    const replaced = quotas.findIndex((each) => each.namespace === namespace);
    quotas[replaced < 0 ? quotas.length : replaced] = { namespace, quotaBytes };
  }
  return quotas;
}

/** The smallest quota that applies to a name. */
export function tightestQuotaOf(all: readonly NamespaceSettings[], name: string): NamespaceQuota | undefined {
  return quotasOf(all, name).sort(byQuotaBytes)[0];
}

export function byQuotaBytes(one: NamespaceQuota, other: NamespaceQuota): number {
  return one.quotaBytes - other.quotaBytes;
}

/** The settings that give this very namespace its quota: its own, or else those of its `*`. */
export function quotaSettingsOf(all: readonly NamespaceSettings[], namespace: string): NamespaceSettings | undefined {
  return all.findLast((settings) => settings.quotaBytes && matchedNamespace(settings, namespace) === namespace);
}

/** Only ASCII that needs no encoding in a URL, so that a namespace has one spelling in all protocols. */
export function isNamespace(text: string): boolean {
  const isSegment = (segment: string) => /^[\w.-]+$/.test(segment) && segment !== '.' && segment !== '..';
  return text.length <= namespaceCharactersMax && text.split('/').every(isSegment);
}

/** Throws `invalid_argument`. */
export function checkNamespace(text: string): void {
  if (isNamespace(text)) return;
  const expected = `up to ${namespaceCharactersMax} letters, digits and . _ - with single slashes between segments`;
  throw new CairnError('invalid_argument', `invalid namespace ${JSON.stringify(text)}: expected ${expected}`);
}

export function overwriteRefusal(what: string): CairnError {
  return new CairnError('already_exists', `${what} exists, and its namespace is write-once`, { reason: 'write_once' });
}
