// Looks cache keys up, and explains a miss.

import { isSpecific, type MissCause } from '../../base/names/miss-cause.js';
import {
  asLookup,
  type CacheKeyName,
  decodeCacheKey,
  type LiveCacheKey,
  recordKeyOf,
  storedNameOf,
} from '../../names/cache-key/cache-key.js';
import type { KeyHit } from '../../names/cache-key/forwarded-calls.js';
import { type MissDeps, missOf } from './miss-of.js';

/** The key that has hit, and what the lookup has made of it. */
export interface Hit<T> {
  readonly cacheKey: LiveCacheKey;
  readonly opened: T;
}

/**
 * Returns the first result of `open` that is defined, or else why the first key that was once stored is gone. `open` gets
 * each record under the name in `keys`, because that name decides what counts as a hit. The caller must be authorized.
 */
export async function firstHit<T>(
  deps: MissDeps,
  keys: readonly CacheKeyName[],
  open: (cacheKey: LiveCacheKey) => Promise<T | undefined>,
): Promise<Hit<T> | MissCause> {
  let cause: MissCause = 'never_stored';
  for (const name of keys) {
    const stored = storedNameOf(name);
    const recordKey = recordKeyOf(stored);
    const [record] = await deps.keyRecords.read([recordKey], asLookup);
    const found = record && decodeCacheKey(record);
    if (found?.blob !== undefined) {
      const cacheKey = { ...(found as LiveCacheKey), namespace: name.namespace, key: name.key };
      const opened = await open(cacheKey);
      if (opened !== undefined) return { cacheKey, opened };
    }
    if (isSpecific(cause)) continue;
    const { cause: own } = await missOf(deps, stored, recordKey, found);
    if (own !== 'never_stored') cause = own;
  }
  return cause;
}

/** Gives the response of a tier's upstream the form that `firstHit` returns. */
export async function openForwarded<T>(
  hit: KeyHit | MissCause,
  open: (hit: KeyHit) => Promise<T | undefined>,
): Promise<Hit<T> | MissCause> {
  if (typeof hit === 'string') return hit;
  const opened = await open(hit);
  return opened === undefined ? 'unknown' : { cacheKey: hit.cacheKey, opened };
}
