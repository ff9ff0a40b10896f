// Finds why a key misses, from its record and from what the server remembers of evicted and refused keys.

import type { BlobHash } from '../../base/digest.js';
import { isEntry } from '../../base/names/cache-entry.js';
import { isSpecific, type MissCause, type MissLimit, toMissCause } from '../../base/names/miss-cause.js';
import {
  asLookup,
  type CacheKey,
  type CacheKeyName,
  findCacheKey,
  type LiveCacheKey,
  nameOfKey,
  recordKeyOf,
} from '../../names/cache-key/cache-key.js';
import type { GatewayReading } from './gateway-deps.js';
import { mayNameBlobs } from './http-cache/named-blobs.js';
import { mayHaveOutputKey, outputKeyOf } from './http-cache/output-key.js';

export type MissDeps = Pick<GatewayReading, 'keyRecords' | 'forwarded' | 'blobs' | 'evictedKeys'>;

/** Times are in Unix milliseconds. */
export interface Miss {
  readonly cause: MissCause;
  /** A quota's namespace has no `*` here. */
  readonly limit?: Omit<MissLimit, 'bytes'> | undefined;
  readonly refusedAt?: number | undefined;
  readonly removedAt?: number | undefined;
}

/** `found` is the record under `recordKey`, which is that of the stored name. Never rejects. */
export async function missOf(
  deps: MissDeps,
  name: CacheKeyName,
  recordKey: BlobHash,
  found: CacheKey | undefined,
): Promise<Miss> {
  const { evictedKeys } = deps;
  const refusal = evictedKeys.refused.find(recordKey, found?.writtenAt);
  if (refusal !== undefined) {
    const { kind, quotaLength, at: refusedAt } = refusal;
    if (kind !== 'quota') return { cause: 'refused', limit: kind && { kind }, refusedAt };
    return { cause: 'quota', limit: quotaLimit(nameOfKey(name).slice(0, quotaLength)), refusedAt };
  }
  if (found === undefined) return lost(evictedKeys.causeOfAbsence(recordKey));
  if (found.blob === undefined) {
    const { details, writtenAt } = found;
    return { cause: toMissCause(details.cause), limit: quotaLimit(details.quota), removedAt: writtenAt };
  }
  // The search for a cause must not turn a miss into an error.
  return missOfUnusable(deps, { ...found, ...name, blob: found.blob }).catch(() => ({ cause: 'unknown' }));
}

const quotaLimit = (namespace: string | undefined) => (namespace ? ({ kind: 'quota', namespace } as const) : undefined);
const lost = (cause: MissCause): Miss => (cause === 'evicted' ? { cause, limit: { kind: 'cache_size' } } : { cause });

async function missOfUnusable(deps: MissDeps, key: LiveCacheKey): Promise<Miss> {
  const { blobs, forwarded, keyRecords, evictedKeys } = deps;
  const ofValue = lost(evictedKeys.causeOfLostValue);
  const namesOutputs = key.namespace.startsWith('bazel/') || isEntry(key) || mayNameBlobs(key) || mayHaveOutputKey(key);
  if (!namesOutputs || forwarded || !(await blobs.stat([key.blob.hash]))[0]) return ofValue;
  const output = await outputKeyOf(blobs, key);
  const ofOutput =
    output && (await missOf(deps, output, recordKeyOf(output), await findCacheKey(keyRecords, output, asLookup)));
  // A quota or a client removes such an output by itself, and a larger cache would not help then.
  if (ofOutput && isSpecific(ofOutput.cause) && ofOutput.cause !== 'evicted') return ofOutput;
  return { cause: 'output_missing', limit: (ofOutput ?? ofValue).limit };
}
