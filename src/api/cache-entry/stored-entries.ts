// The cache entries of a server that is not a tier.

import { type EntryLimit, entryTooLarge, formatEntryKey } from '../../base/names/cache-entry.js';
import { evictedEntry } from '../../format/entry/entry-tree.js';
import type { KvStore } from '../../meta/kv.js';
import { nameOfKey, readCacheKey } from '../../names/cache-key/cache-key.js';
import { EntryOrder } from '../../names/cache-key/entry-order.js';
import type { CacheEntries } from '../../names/cache-key/forwarded-calls.js';
import type { KeyQuotas } from '../../names/namespace/key-quotas.js';
import { isWholeEntry } from '../gateway/entry-outputs.js';
import type { GatewayDeps } from '../gateway/gateway-deps.js';

export interface StoredEntriesDeps extends Pick<GatewayDeps, 'blobs' | 'keyRecords' | 'keyWriter'> {
  readonly kv: KvStore;
  readonly keyQuotas: Pick<KeyQuotas, 'limitOf' | 'bytesOf'>;
  /** The limit without quotas. */
  readonly storeLimit: EntryLimit;
}

export function storedEntries(deps: StoredEntriesDeps): CacheEntries {
  const { blobs, keyRecords, keyWriter, kv, keyQuotas, storeLimit } = deps;
  const order = new EntryOrder({
    kv,
    async exists(name) {
      const cacheKey = await readCacheKey(keyRecords, name);
      return cacheKey !== undefined && (await blobs.stat([cacheKey.blob.hash]))[0] !== undefined;
    },
  });
  return {
    newest: async (prefix, skippedKeys) =>
      (await order.newest(prefix)).filter((name) => !skippedKeys.includes(formatEntryKey(name))),
    async limitOf(name, storedBytes) {
      const quota = await keyQuotas.limitOf(nameOfKey(name));
      const limit = quota && quota.bytesMax < storeLimit.bytesMax ? { ...storeLimit, ...quota } : storeLimit;
      if (storedBytes > limit.bytesMax) throw entryTooLarge(limit);
      return limit;
    },
    async save(name, blob, signal) {
      if (!(await isWholeEntry(blobs, blob, { signal }))) throw evictedEntry();
      const quota = await keyQuotas.limitOf(nameOfKey(name));
      if (quota && (await keyQuotas.bytesOf({ blob, details: {}, writtenAt: 0, ...name })) > quota.bytesMax) {
        throw entryTooLarge(quota);
      }
      await keyWriter.set(name, blob);
      await order.add(name);
    },
  };
}
