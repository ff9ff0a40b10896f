// Drops key records whose blobs are gone, typically after cache eviction. A full scan runs only after many deletions,
// so both the work and the space of stale records are proportional to the deletions.

import { agreedTime, type Clock } from '../../base/clock.js';
import { type BlobHash, hashesEqual, hashKey } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import { storeLimits } from '../../base/limits/store.js';
import type { FoundKeyRecord, LocalKeyRecordStore } from '../../base/store/key-record-store.js';
import type { StoreTrust } from '../../store/trust/store-trust.js';
import { decodeCacheKey, deletedAt, isCacheKey, timeOf } from './cache-key.js';
import type { ForEachPage, KeyScan } from './key-scan.js';
import { removalTimeKey } from './removal-time.js';
import { removedBlobOf } from './removed-blobs.js';
import { decodeTarget } from './target.js';

/** A scan is due when the deletions since the last one exceed this fraction of the key records. */
const deletedFractionMin = 0.25;
/** How long the tombstone of a deleted key is kept, in case a node missed the delete. */
export const deletedKeyMilliseconds = 7 * 24 * 3_600_000;

/** A key record and its target blob, which is undefined if the record is damaged. */
export interface NamingKeyRecord extends FoundKeyRecord {
  readonly blob: BlobHash | undefined;
}

export type OnStale = (keyRecord: NamingKeyRecord) => void;

export interface StaleKeyRecordsDeps {
  readonly keyRecords: Pick<LocalKeyRecordStore, 'count'>;
  /** A scan of those records. */
  readonly scan: Pick<KeyScan<FoundKeyRecord>, 'add'>;
  /** Drops those of the records whose blobs are gone, and first passes each of them to `onStale`. */
  dropStale(keyRecords: readonly NamingKeyRecord[], onStale: OnStale): Promise<void>;
  /** Set if a drop costs no more than a sync. Each page then gets its own, so that few records wait in memory. */
  readonly isDropCheap?: true | undefined;
  /** A counter that increases with each blob deletion. */
  deletedCount(): number;
  /** Scans are postponed while this returns false. */
  readonly mayScan?: (() => boolean) | undefined;
  readonly clock: Pick<Clock, 'monotonic' | 'now'>;
}

export class StaleKeyRecords {
  /** `deletedCount` at the end of the last scan. It is not persisted, so a scan is due after each start. */
  #deletedAtLastScan = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: StaleKeyRecordsDeps) {}

  /**
   * Scans wait while the store is not trusted, because a missing blob may come back. `onValueLost` gets the record key and the time of each
   * cache key, other than a tombstone, before its record is dropped.
   */
  start(trust: Pick<StoreTrust, 'state'>, onValueLost?: (recordKey: BlobHash, writtenAt?: number) => void): void {
    const onStale: OnStale = ({ key, bytes }) => {
      if (bytes === undefined || (isCacheKey(bytes.length) && deletedAt(bytes) === undefined))
        onValueLost?.(key, bytes && timeOf(bytes));
    };
    const { clock, scan, keyRecords, deletedCount, mayScan = () => true } = this.deps;
    const afterPause = () => clock.monotonic() + gcLimits.staleKeyRecordsPauseMilliseconds;
    const hasWork = () =>
      keyRecords.count > 0 && deletedCount() - this.#deletedAtLastScan > deletedFractionMin * keyRecords.count;
    let restedAt = afterPause();
    scan.add({
      dueAt: () => (trust.state === 'trusted' && mayScan() && hasWork() ? restedAt : Number.POSITIVE_INFINITY),
      read: (forEachPage) =>
        this.#dropAll(forEachPage, trust, onStale).finally(() => {
          restedAt = afterPause();
        }),
    });
  }

  async #dropAll(
    forEachPage: ForEachPage<FoundKeyRecord>,
    trust: Pick<StoreTrust, 'state'>,
    onStale: OnStale,
  ): Promise<void> {
    const { dropStale, isDropCheap, deletedCount, clock } = this.deps;
    const now = agreedTime(clock).earliest;
    const deletedBefore = now - deletedKeyMilliseconds;
    // Keep a tombstone until all replicas must have seen it, or an older value could reappear. Keep a record dated in
    // the future by a fast clock, because a writer must read it to supersede it.
    const isOld = (record: Uint8Array) =>
      timeOf(record) <= (deletedAt(record) === undefined || removedBlobIn(record) ? now : deletedBefore);
    // Several pages share a drop, which may cost a two-phase delete.
    const old: FoundKeyRecord[] = [];
    const dropBatch = async () => {
      const batch = old.splice(0, storeLimits.keyRecordsListedCountMax);
      if (trust.state !== 'trusted') return;
      await dropStale(
        batch.map((record) => ({ ...record, blob: record.bytes && blobIn(record.bytes) })),
        onStale,
      );
    };
    await forEachPage(async (page) => {
      // A tier may return after any time, and must still learn of the last removal.
      old.push(
        ...page.filter(({ key, bytes }) => bytes === undefined || (isOld(bytes) && !hashesEqual(key, removalTimeKey))),
      );
      if (isDropCheap || old.length >= storeLimits.keyRecordsListedCountMax) await dropBatch();
    });
    await dropBatch();
    // On a disk the count includes the drops above, so its value at the start would make another scan due.
    if (trust.state === 'trusted') this.#deletedAtLastScan = deletedCount();
  }
}

function removedBlobIn(record: Uint8Array): BlobHash | undefined {
  return deletedAt(record) === undefined ? undefined : removedBlobOf(decodeCacheKey(record));
}

function blobIn(record: Uint8Array): BlobHash {
  return removedBlobIn(record) ?? decodeTarget(record).hash;
}

/** `dropStale` for a store that indexes all blobs. `has` reports whether a blob is currently present. */
export async function dropStaleLocally(
  keyRecords: Pick<LocalKeyRecordStore, 'drop'>,
  has: (blob: BlobHash) => boolean,
  found: readonly NamingKeyRecord[],
  onStale: OnStale,
): Promise<void> {
  const blobs = new Map(found.map(({ key, blob }) => [hashKey(key), blob]));
  const isHeld = (key: BlobHash) => {
    const blob = blobs.get(hashKey(key));
    return blob !== undefined && has(blob);
  };
  const stale = found.filter(({ key }) => !isHeld(key));
  stale.forEach(onStale);
  if (stale.length > 0) await keyRecords.drop(stale, isHeld);
}
