// Tells what a lookup of a cache key would find, or why it would miss. It leases nothing, and counts as no use or lookup.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import type { ServerLimit } from '../../base/errors.js';
import { isGoEntryKey } from '../../base/names/go-entry.js';
import { isSpecific, type MissLimit } from '../../base/names/miss-cause.js';
import { type NamespaceSettings, quotaSettingsOf } from '../../base/names/namespace.js';
import {
  type CacheKeyName,
  findCacheKey,
  httpResultName,
  type LiveCacheKey,
  nameOfKey,
  recordKeyOf,
  storedNameOf,
} from '../../names/cache-key/cache-key.js';
import { keySpellings } from '../../names/cache-key/key-spellings.js';
import type { Namespaces } from '../../names/cache-key/namespaces.js';
import { allows, ownRights } from '../auth/grants.js';
import { authorizeKey, keysToRead, mayUseKey } from '../auth/key-access.js';
import { forCaller } from '../auth/object-access.js';
import type { Principal } from '../auth/principal.js';
import { visibleWriter } from '../auth/writers.js';
import type { KeyState } from '../rpc/services/namespace-calls.js';
import { firstHit } from './first-hit.js';
import type { GatewayReading } from './gateway-deps.js';
import { keyBeside, outputKeyOf } from './http-cache/output-key.js';
import { isComplete } from './is-hit.js';
import { missOf } from './miss-of.js';

export interface ExplainKeyDeps {
  /** Its stores must be below the store stack. */
  readonly reading: GatewayReading;
  readonly namespaces: Pick<Namespaces, 'blobsOf'>;
  readonly clock: Pick<Clock, 'now'>;
  /** The time since the blob's last use. Infinite if it is unknown. */
  idleSeconds(blob: BlobHash): number;
  settings(): readonly NamespaceSettings[];
  /** In bytes. */
  readonly serverLimits: Readonly<Record<ServerLimit, number | undefined>>;
}

/** Returns the state of the key, and after a miss that of its fallback. Takes the first spelling that was once stored. */
export async function explainKey(
  deps: ExplainKeyDeps,
  principal: Principal,
  printed: CacheKeyName,
  signal: AbortSignal,
): Promise<KeyState[]> {
  const spellings = keySpellings(printed);
  authorizeKey(principal, 'read', spellings[0]!);
  let first: KeyState[] | undefined;
  for (const spelling of spellings.filter((each) => mayUseKey(principal, 'read', each))) {
    const states: KeyState[] = [];
    const searched = keysToRead(principal, spelling);
    for (const name of searched) {
      states.push(await stateOf(deps, principal, name, searched, signal));
      if (states.at(-1)!.cause === undefined) return states;
    }
    if (states.some(({ cause }) => isSpecific(cause!))) return states;
    first ??= states;
  }
  return first!;
}

/** `searched` has the key, and the other one that a lookup reads. */
async function stateOf(
  deps: ExplainKeyDeps,
  principal: Principal,
  name: CacheKeyName,
  searched: readonly CacheKeyName[],
  signal: AbortSignal,
): Promise<KeyState> {
  const { reading, namespaces, clock, idleSeconds } = deps;
  const isStored = async ({ blob }: LiveCacheKey) => (await reading.blobs.stat([blob.hash]))[0];
  /** Returns the size of a Go entry's output, and 0 for any other value that is usable. */
  const open = async (cacheKey: LiveCacheKey) => {
    // The `http` gateway accepts every result that another protocol does.
    const widest = { ...cacheKey, ...httpResultName(cacheKey) };
    const call = { signal, principal, protection: 'none' } as const;
    if (!(await isStored(cacheKey)) || !(await isComplete(forCaller(reading, principal), widest, call)))
      return undefined;
    const output = isGoEntryKey(cacheKey.key) ? await outputKeyOf(reading.blobs, cacheKey) : undefined;
    if (output === undefined) return 0;
    // Go reads the output with a lookup of its own.
    const outputs = searched.map((each) => keyBeside(each, output.key.slice(output.key.lastIndexOf('/') + 1)));
    const readable = outputs.filter((each) => mayUseKey(principal, 'read', each));
    const hit = await firstHit(reading, readable, isStored);
    return typeof hit === 'string' ? undefined : hit.opened.size;
  };
  const outcome = await firstHit(reading, [name], open);
  const stored = storedNameOf(name);
  const { namespace, key } = stored;
  if (typeof outcome === 'string') {
    const record = await findCacheKey(reading.keyRecords, stored);
    const miss = await missOf(reading, stored, recordKeyOf(stored), record);
    // The record may have changed since the lookup.
    const details = miss.cause === outcome && {
      ...miss,
      limit: miss.limit && visibleLimit(deps, principal, name, miss.limit),
    };
    const write = record?.blob && { writtenAt: record.writtenAt, writer: visibleWriter(principal, record) };
    return { namespace, key, cause: outcome, ...details, ...write };
  }
  const { cacheKey, opened } = outcome;
  const { blob, writtenAt } = cacheKey;
  const bytes = (await namespaces.blobsOf(cacheKey)).reduce((sum, { size }) => sum + size, opened);
  // The value may have been used through a key in another namespace.
  const idle = principal.operations.has('read') ? idleSeconds(blob.hash) : Number.POSITIVE_INFINITY;
  const usedAt = Number.isFinite(idle) ? Math.max(writtenAt, Math.floor(clock.now() - 1000 * idle)) : undefined;
  return { namespace, key, cause: undefined, writtenAt, writer: visibleWriter(principal, cacheKey), bytes, usedAt };
}

/** Adds the present value. It shows what ListNamespaces and MeasureNamespaces would: a public namespace hides outer quotas. */
function visibleLimit(
  { settings, serverLimits }: ExplainKeyDeps,
  principal: Principal,
  key: CacheKeyName,
  { kind, namespace = '' }: MissLimit,
): MissLimit | undefined {
  if (kind !== 'quota') return { kind, bytes: principal.operations.has('read') ? serverLimits[kind] : undefined };
  const quota = quotaSettingsOf(settings(), namespace) ?? { namespace, quotaBytes: undefined };
  const isVisible = allows(ownRights(principal), 'read', nameOfKey(key)) || allows(principal, 'read', quota.namespace);
  return isVisible ? { kind, namespace: quota.namespace, bytes: quota.quotaBytes } : undefined;
}
