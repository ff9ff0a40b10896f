// Looks cache keys up in the records that may hold their values.

import { isWriteOnceIn } from '../../base/names/namespace.js';
import {
  type CacheKeyName,
  type LiveCacheKey,
  lookUpCacheKey,
  nameOfKey,
  storedNamesOf,
} from '../../names/cache-key/cache-key.js';
import type { Principal } from '../auth/principal.js';
import type { GatewayReading } from './gateway-deps.js';

/**
 * Returns the first result of `open` that is defined. `open` gets each record under the name in `keys`, because that
 * name decides what counts as a hit. The caller must be authorized.
 */
export async function firstHit<T>(
  { keyRecords, forwarded }: Pick<GatewayReading, 'keyRecords' | 'forwarded'>,
  { settings }: Principal,
  keys: readonly CacheKeyName[],
  open: (cacheKey: LiveCacheKey) => Promise<T | undefined>,
): Promise<T | undefined> {
  for (const name of keys) {
    const stored = storedNamesOf(name);
    // A tier keeps its copy under the request's name. And a write over another protocol cannot see a record under
    // that name, so it must not hide a write-once value there.
    if (stored.length > 1 && (forwarded || isWriteOnceIn(settings, nameOfKey(name)))) stored.reverse();
    for (const each of stored) {
      const cacheKey = await lookUpCacheKey(keyRecords, each);
      const hit = cacheKey && (await open({ ...cacheKey, namespace: name.namespace, key: name.key }));
      if (hit !== undefined) return hit;
    }
  }
  return undefined;
}
