// Merges key records from a backup or another server into a store.

import { hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { KeyRecord, KeyRecordStore } from '../../base/store/key-record-store.js';
import { decodeCacheKey, isCacheKey, isLater, recordKeyOf } from './cache-key.js';
import { decodeTarget, isAlias } from './target.js';

/** Keeps existing aliases and newer values. Throws `invalid_argument`, before any write, for a malformed record. */
export async function mergeKeyRecords(
  store: Pick<KeyRecordStore, 'read' | 'write'>,
  keyRecords: readonly KeyRecord[],
): Promise<void> {
  refuseMalformed(keyRecords);
  const known = await store.read(keyRecords.map(({ key }) => key));
  const newer = keyRecords.filter(({ bytes }, index) => {
    const other = known[index];
    return other === undefined || (isCacheKey(bytes.length) && isLater(bytes, other));
  });
  if (newer.length > 0) await store.write(newer);
}

export function refuseMalformed(keyRecords: readonly KeyRecord[]): void {
  if (keyRecords.every(isWellFormed)) return;
  throw new CairnError('invalid_argument', 'malformed key record: neither an alias nor a cache key');
}

function isWellFormed({ key, bytes }: KeyRecord): boolean {
  if (bytes.length > storeLimits.keyRecordBytesMax) return false;
  try {
    const cacheKey = decodeCacheKey(bytes);
    if (cacheKey === undefined) return isAlias(bytes) && decodeTarget(bytes).size >= 0;
    const texts = [cacheKey.namespace, cacheKey.key, ...Object.values(cacheKey.details)];
    return texts.every((text) => typeof text === 'string') && hashesEqual(recordKeyOf(cacheKey), key);
  } catch {
    return false;
  }
}
