// Remembers the blobs that have lost a cache key or a git-lfs object, so that an erasure can find them. Such a blob is often
// standalone, and then looks like one that a user has stored by its digest.
//
// Each blob gets a removal record: a tombstone in a namespace of no gateway, with the blob's hash as its key. Replicas and
// backups treat it as any other tombstone. The cleaner drops it once the blob is gone.

import { concurrently } from '../../base/async/concurrently.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashHex, parseHash } from '../../base/digest.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import { type CacheKey, encodeCacheKey, type LiveCacheKey, recordKeyOf } from './cache-key.js';

const namespace = 'removed';

export interface RemovedBlobsDeps {
  readonly keyRecords: Pick<KeyRecordStore, 'write'>;
  readonly clock: Pick<Clock, 'now'>;
  /** The key's value and the blobs that it names. */
  neededBy(cacheKey: LiveCacheKey): Promise<readonly BlobHash[]>;
}

export class RemovedBlobs {
  constructor(private readonly deps: RemovedBlobsDeps) {}

  async record(blobs: readonly BlobHash[]): Promise<void> {
    const { keyRecords, clock } = this.deps;
    const keys = [...new Set(blobs.map(hashHex))];
    for (let at = 0; at < keys.length; at += protocolLimits.keyRecordsInResponseCountMax) {
      const records = keys.slice(at, at + protocolLimits.keyRecordsInResponseCountMax).map((key) => ({
        key: recordKeyOf({ namespace, key }),
        bytes: encodeCacheKey({ namespace, key, blob: undefined, details: {}, writtenAt: clock.now() }),
      }));
      await keyRecords.write(records);
    }
  }

  /** Records the values and their outputs, and returns whether it could. A key must be removable without its records. */
  async recordKeys(cacheKeys: readonly LiveCacheKey[]): Promise<boolean> {
    let isComplete = true;
    const pending: BlobHash[] = [];
    const add = async (cacheKey: LiveCacheKey) => {
      const blobs = await this.deps.neededBy(cacheKey).catch(() => {
        isComplete = false;
        return [cacheKey.blob.hash];
      });
      for (const blob of blobs) pending.push(blob);
      // A key can have many thousands of outputs.
      if (pending.length >= protocolLimits.keyRecordsInResponseCountMax) await this.record(pending.splice(0));
    };
    try {
      await concurrently(cacheKeys, gatewayLimits.namespaceReadsCountMax, undefined, add);
      await this.record(pending);
      return isComplete;
    } catch {
      return false;
    }
  }
}

/** The blob of a removal record. Undefined for any other record. */
export function removedBlobOf(record: CacheKey | undefined): BlobHash | undefined {
  const isRemoval = record?.namespace === namespace && record.blob === undefined && /^[0-9a-f]{64}$/.test(record.key);
  return isRemoval ? parseHash(record.key) : undefined;
}
