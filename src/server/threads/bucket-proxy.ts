// `BucketCalls` across the thread channel. Hashes and key records travel in one buffer, since cloning a small array costs
// more than its lookup.

import { type BlobHash, hashLength, toHash } from '../../base/digest.js';
import type { StatOptions } from '../../base/store/blob-store.js';
import type { KeyReadOptions } from '../../base/store/key-record-store.js';
import type { BucketCalls } from '../../store/bucket/workers/bucket-calls.js';
import type { Notifier, Remote } from './channel.js';

/** Undefined for what is missing. */
type Sizes = (number | undefined)[];

export interface BucketService extends Omit<BucketCalls, 'stat' | 'readKeyRecords'> {
  stat(hashes: Uint8Array, options: StatOptions): Promise<Sizes>;
  readKeyRecords(
    keys: Uint8Array,
    options?: KeyReadOptions,
  ): Promise<{ readonly sizes: Sizes; readonly bytes: Uint8Array }>;
}

export function bucketService(bucket: BucketCalls): BucketService {
  return {
    ...bucket,
    stat: async (hashes, options) => (await bucket.stat(splitHashes(hashes), options)).map((stat) => stat?.size),
    async readKeyRecords(keys, options) {
      const values = await bucket.readKeyRecords(splitHashes(keys), options);
      return {
        sizes: values.map((value) => value?.length),
        bytes: Buffer.concat(values.filter((value) => value !== undefined)),
      };
    },
  };
}

export function bucketProxy(remote: Remote<BucketService>, { forget, release }: Notifier<BucketService>): BucketCalls {
  const { open, checkRecord, damaged, findRecords, lend, prefetch, keepKeyRecords } = remote;
  return {
    open,
    checkRecord,
    damaged,
    findRecords,
    lend,
    prefetch,
    keepKeyRecords,
    forget,
    release,
    // Callers may pass wider options, whose other properties cannot be cloned.
    async stat(hashes, { intent, protection, withoutChunks, copiesMin } = {}) {
      const sizes = await remote.stat(Buffer.concat(hashes), { intent, protection, withoutChunks, copiesMin });
      return sizes.map((size) => (size === undefined ? undefined : { size }));
    },
    async readKeyRecords(keys, options) {
      const { sizes, bytes } = await remote.readKeyRecords(Buffer.concat(keys), options);
      let end = 0;
      return sizes.map((size) => {
        if (size === undefined) return undefined;
        end += size;
        return bytes.subarray(end - size, end);
      });
    },
  };
}

function splitHashes(bytes: Uint8Array): BlobHash[] {
  const hashes: BlobHash[] = [];
  for (let at = 0; at < bytes.length; at += hashLength) hashes.push(toHash(bytes.subarray(at, at + hashLength)));
  return hashes;
}
