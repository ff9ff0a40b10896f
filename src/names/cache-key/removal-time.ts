// The time at which a client last asked to remove cache keys. Tiers poll it, and stop relying on their older copies when it changes.
// It is stored as a tombstone in a namespace of no gateway, so all nodes share it, and it is as available as the removal itself.

import type { Clock } from '../../base/clock.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import { encodeCacheKey, recordKeyOf, timeOf } from './cache-key.js';

const name = { namespace: 'removed', key: 'latest' };
export const removalTimeKey = recordKeyOf(name);

/** In Unix milliseconds; 0 before the first removal. */
export async function readRemovalTime(keyRecords: Pick<KeyRecordStore, 'read'>): Promise<number> {
  const [record] = await keyRecords.read([removalTimeKey]);
  return record === undefined ? 0 : timeOf(record);
}

/**
 * Call this after the tombstones are written, or a tier could confirm a key between the two. Call it also if no key existed: a tier
 * may have the copy of an evicted key, and an earlier attempt may have failed halfway.
 */
export async function advanceRemovalTime(
  keyRecords: Pick<KeyRecordStore, 'read' | 'write'>,
  clock: Pick<Clock, 'now'>,
): Promise<void> {
  const writtenAt = Math.max(clock.now(), (await readRemovalTime(keyRecords)) + 1);
  // An erasure must not take this for a key whose blobs are unknown.
  const bytes = encodeCacheKey({ ...name, blob: undefined, details: { blobs: 'recorded' }, writtenAt });
  await keyRecords.write([{ key: removalTimeKey, bytes }]);
}
