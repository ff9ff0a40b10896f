// Shared limits of the bucket store, and of its object store client.

import { kib, mib } from '../units.js';

export const bucketLimits = {
  /** Blobs up to this size are packed into shared objects; each larger blob gets its own object. */
  sharedObjectBlobBytesMax: mib,
  /** Bytes and blobs per commit. A commit is full when it reaches either. */
  bucketCommitBytesMax: 4 * mib,
  bucketCommitBlobsCountMax: 4096,
  /** Objects whose tables of contents are prefetched while a node replays or follows the commit log. */
  bucketContentsAheadCountMax: 32,
  /** The sorted runs from which a new server loads the blob index. */
  sortedRuns: {
    /** A run is written once this many entries or log objects are in none. A new server reads those before it serves. */
    uncoveredEntriesMax: 2 ** 17,
    uncoveredObjectsMax: 512,
    /** Entries that are read from log objects into memory for one run. */
    batchEntriesMax: 2 ** 19,
    /** Runs are not merged beyond this size. */
    entriesMax: 2 ** 28,
    objectsMax: 2 ** 18,
    /** The most entries in an average block, and in an average partition, which is what one lookup loads. */
    blockEntries: 256,
    fileBlocksMax: 1024,
    /** Partitions that the background load reads in one request. */
    stepPartitions: 128,
    /** Entries that wait in memory for their partitions. Beyond this, the server pauses following the commit log. */
    deferredEntriesMax: 2 ** 22,
  },
  /** How long a request that needs the whole index waits for a new server to load it. */
  bucketIndexWaitMilliseconds: 5000,
  /** A node's heartbeat interval, and how long its session lease stays valid after a heartbeat. */
  bucketHeartbeatMilliseconds: 2000,
  bucketLeaseMilliseconds: 10_000,
  /** How long a server that has written a probe object waits for a response. */
  bucketProbeResponseMilliseconds: 15_000,
  /** How long a call waits for the object store and the metadata before it fails with `unavailable`. */
  bucketTimeoutMilliseconds: 20_000,
  /** How long a call waits for a pending delete to finish. The node that started it may have died. */
  bucketPendingDeleteTimeoutMilliseconds: 40_000,
  /** Backoff while the object store or the metadata is unavailable. */
  bucketRetryMilliseconds: { first: 50, most: 2000 },
  /** Attempts at reading an object before it is declared damaged or lost. */
  bucketDamagedAttemptsCount: 3,
  /** Size of the object that a repack writes. */
  bucketPackBytesMax: 32 * mib,
  /** A repack that merges too few objects must free this much. */
  bucketPackFreedBytesMin: 512 * kib,
  /** Discarded objects tracked until they can be deleted. Any others are found as orphans after their session ends. */
  bucketGarbageCountMax: 100_000,
  /** Maintenance interval of a read-only user of a bucket: effectively never. */
  bucketReaderMaintenanceMilliseconds: 2 ** 31 - 1,
  /** Copying key records to the local disk: objects at a time, requests for each, and their size, in whole blocks. */
  keyIndex: { objectsConcurrencyMax: 8, readsConcurrencyMax: 4, readBytesMax: mib },
  /** A blob up to this size is compressed in memory, and shares an object if its frames are small enough. */
  bucketCompressedInMemoryBytesMax: 4 * mib,
  /** Blobs per delete batch. */
  bucketDeleteBatchCountMax: 4096,
  /** Page size of the object cache on the local disk. */
  cachePageBytes: 64 * kib,
  /** The least that a cache miss fetches. A page has at most 16 sectors. */
  cacheSectorBytes: 4 * kib,
  /** Memory for prefetched pages, in flight or waiting for their readers, over all reads. */
  prefetchBytesMax: 128 * mib,
  /** Largest single read from an object. */
  objectReadBytesMax: 64 * mib,
  /** Largest response that is not object data, such as a page of a listing. */
  objectResponseBytesMax: 8 * mib,
  /** How long a failing call is retried. A request that keeps transferring bytes has no deadline. */
  objectCallMillisecondsMax: 20_000,
  /** Larger objects use a multipart upload, with parts of at least this size. */
  objectPartBytes: 16 * mib,
  /** Objects per delete request. */
  objectDeleteBatchCountMax: 1000,
  /** Characters of the object store's message that are quoted in an error. */
  objectMessageCharactersMax: 300,
} as const;
