// Tells what a lookup of a cache key would find, or why it would miss. It leases nothing, and counts as no use or lookup.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import {
  type CacheKeyName,
  findCacheKey,
  httpResultName,
  type LiveCacheKey,
  storedNamesOf,
} from '../../names/cache-key/cache-key.js';
import { keySpellings } from '../../names/cache-key/key-spellings.js';
import type { Namespaces } from '../../names/cache-key/namespaces.js';
import { authorizeKey, keysToRead, mayUseKey } from '../auth/key-access.js';
import { forCaller } from '../auth/object-access.js';
import type { Principal } from '../auth/principal.js';
import { visibleWriter } from '../auth/writers.js';
import type { KeyState } from '../rpc/services/namespace-calls.js';
import { firstHit, wasStored } from './first-hit.js';
import type { GatewayReading } from './gateway-deps.js';
import { isComplete } from './is-hit.js';

export interface ExplainKeyDeps {
  /** Its stores must be below the store stack. */
  readonly reading: GatewayReading;
  readonly namespaces: Pick<Namespaces, 'blobsOf'>;
  readonly clock: Pick<Clock, 'now'>;
  /** The time since the blob's last use. Infinite if it is unknown. */
  idleSeconds(blob: BlobHash): number;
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
    for (const name of keysToRead(principal, spelling)) {
      states.push(await stateOf(deps, principal, name, signal));
      if (states.at(-1)!.cause === undefined) return states;
    }
    if (states.some(({ cause }) => wasStored(cause!))) return states;
    first ??= states;
  }
  return first!;
}

async function stateOf(
  { reading, namespaces, clock, idleSeconds }: ExplainKeyDeps,
  principal: Principal,
  name: CacheKeyName,
  signal: AbortSignal,
): Promise<KeyState> {
  const isUsable = async (cacheKey: LiveCacheKey) => {
    const [value] = await reading.blobs.stat([cacheKey.blob.hash]);
    // The `http` gateway accepts every result that another protocol does.
    const widest = { ...cacheKey, ...httpResultName(cacheKey) };
    return (
      (value && (await isComplete(forCaller(reading, principal), widest, { signal, protection: 'none' }))) || undefined
    );
  };
  const outcome = await firstHit(reading, principal, [name], isUsable);
  const [stored] = storedNamesOf(name);
  const cause = typeof outcome === 'string' ? outcome : undefined;
  const record = typeof outcome === 'string' ? await findCacheKey(reading.keyRecords, stored) : outcome.cacheKey;
  const { namespace, key } = stored;
  if (record?.blob === undefined) return { namespace, key, cause, removedAt: record?.writtenAt };
  const { blob, writtenAt } = record;
  const writer = visibleWriter(principal, record);
  if (cause !== undefined) return { namespace, key, cause, writtenAt, writer };
  const bytes = (await namespaces.blobsOf({ ...record, blob })).reduce((sum, { size }) => sum + size, 0);
  // The value may have been used through a key in another namespace.
  const idle = principal.operations.has('read') ? idleSeconds(blob.hash) : Number.POSITIVE_INFINITY;
  const usedAt = Number.isFinite(idle) ? Math.max(writtenAt, Math.floor(clock.now() - 1000 * idle)) : undefined;
  return { namespace, key, cause, writtenAt, writer, bytes, usedAt };
}
