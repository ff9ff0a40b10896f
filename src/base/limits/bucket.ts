// Limits of the bucket store: blobs in an object store, with a commit log shared by all nodes.

const kib = 1024;
const mib = 1024 * kib;

export const bucketLimits = {
  /** Blobs up to this size are packed into shared objects; each larger blob gets its own object. */
  sharedObjectBlobBytesMax: mib,
  /** Bytes and blobs per commit. A commit is full when it reaches either. */
  bucketCommitBytesMax: 4 * mib,
  bucketCommitBlobsCountMax: 4096,
  /** A commit that is not full waits for the previous one to end, but at most this long after that one started. */
  bucketCommitMilliseconds: 50,
  /** The longest `--commit-window`. */
  bucketCommitWindowMillisecondsMax: 5000,
  bucketCommitsConcurrencyMax: 8,
  /** Bytes queued for commit. Further writes wait (backpressure). */
  bucketQueueBytesMax: 64 * mib,
  /** A commit's table of contents up to this size is also inlined in the metadata, which saves other nodes a fetch. */
  bucketInlineContentsBytesMax: 4 * kib,
  /** If the bucket rejects an object that has no blobs, it is stored in the metadata instead, up to this size. */
  bucketInlineObjectBytesMax: 512 * kib,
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
  /** Maintenance intervals that the coordinator waits after it has failed to write a run. */
  bucketRunRetryIntervalsCount: 10,
  /** Partitions that one lookup loads concurrently. */
  bucketPartitionsConcurrencyMax: 32,
  /** How long a request that needs the whole index waits for a new server to load it. */
  bucketIndexWaitMilliseconds: 5000,
  /** A node's heartbeat interval, and how long its session lease stays valid after a heartbeat. */
  bucketHeartbeatMilliseconds: 2000,
  bucketLeaseMilliseconds: 10_000,
  /** How often a cache server checks whether a server that crashed is back with its leases. */
  bucketHandOverPollMilliseconds: 3000,
  /** Other nodes declare a node dead after this long without a heartbeat, measured on their own clocks. */
  bucketSilenceMilliseconds: 25_000,
  /** How long a read waits for the node to renew an expired session lease. */
  bucketRenewalMilliseconds: 1000,
  /** How often a server polls the bucket for a probe object, and how long the probing server waits for a response. */
  bucketProbePollMilliseconds: 5000,
  bucketProbeResponseMilliseconds: 15_000,
  /** Recent generations that the metadata remembers. */
  bucketGenerationsCountMax: 16,
  /** How long a reader that finds an object missing waits for the object's other blobs to be marked damaged. */
  bucketLostWaitMilliseconds: 2000,
  /** How long a call waits for the object store and the metadata before it fails with `unavailable`. */
  bucketTimeoutMilliseconds: 20_000,
  /** How long a call waits for a pending delete to finish. The node that started it may have died. */
  bucketPendingDeleteTimeoutMilliseconds: 40_000,
  /** Backoff while the object store or the metadata is unavailable. */
  bucketRetryMilliseconds: { first: 50, most: 2000 },
  /** Attempts at reading an object before it is declared damaged or lost. */
  bucketDamagedAttemptsCount: 3,
  /** Repacking: fewest and most small objects that are merged into one, and the size of the result. */
  bucketPackObjectsCountMin: 16,
  bucketPackObjectsCountMax: 100,
  bucketPackBytesMax: 32 * mib,
  /** Every server applies a pack's entries in one step. */
  bucketPackEntriesCountMax: 16_384,
  bucketPacksConcurrencyMax: 4,
  /** Above this fraction of dead bytes in all the objects that a server maintains, it repacks those that have as many. */
  bucketDeadFractionMax: 0.2,
  /** A repack that merges too few objects must free this much. */
  bucketPackFreedBytesMin: 512 * kib,
  /** Bytes read for one repack, including dead data. Concurrent repacks together read up to twice as much. */
  bucketPackReadBytesMax: 64 * mib,
  /** Objects that a repack reads concurrently. More than `bucketCommitsConcurrencyMax`, so that it outruns the writer. */
  bucketPackReadsConcurrencyMax: 32,
  /** With more objects than this left to merge or repack, packing is behind. */
  bucketPackBacklogCountMax: 2000,
  /**
   * Accumulated records of deleted or relocated blobs that trigger a scan for obsolete ones. The scan reads the
   * contents of every object, a few concurrently, into a filter with this many bits per entry and this size.
   */
  bucketRemarksCountMin: 10_000,
  bucketMentionsReadConcurrencyMax: 4,
  bucketMentionBits: 10,
  bucketMentionsBytesMax: 64 * mib,
  /** Discarded objects tracked until they can be deleted. Any others are found as orphans after their session ends. */
  bucketGarbageCountMax: 100_000,
  /** Size of the first read of an object's table of contents, unless the table is known to be longer. */
  bucketContentsReadBytes: 64 * kib,
  /** One node scans the bucket for orphans this long after it starts or another ends, then at this interval. */
  bucketFirstOrphanScanMilliseconds: 30_000,
  bucketOrphanScanMilliseconds: 24 * 3_600_000,
  /** Maintenance interval of a read-only user of a bucket: effectively never. */
  bucketReaderMaintenanceMilliseconds: 2 ** 31 - 1,
  /** The free space reported for a bucket, whose real capacity is unknown. */
  bucketCapacityBytes: 2 ** 50,
  /** How often the metadata's current revision is recorded in the bucket. */
  bucketRevisionMarkerMilliseconds: 3_600_000,
  /** Size of one read when a large blob is scrubbed. */
  bucketScrubReadBytes: 8 * mib,
  /** For the rate limit of a scheduled scrub, each blob that it lists or checks counts as this many more bytes. */
  bucketScrubBlobBytes: kib,
  /** Concurrent reads per call of key records that the key index lacks. */
  bucketKeyRecordsConcurrencyMax: 32,
  /** Copying key records to the local disk: objects at a time, requests for each, and their size, in whole blocks. */
  keyIndex: { objectsConcurrencyMax: 8, readsConcurrencyMax: 4, readBytesMax: mib },
  /** A blob up to this size is compressed in memory, and shares an object if its frames are small enough. */
  bucketCompressedInMemoryBytesMax: 4 * mib,
  /** Such blobs that a pass compresses for one commit, and how many of them are read and compressed concurrently. */
  bucketCompressionsCountMax: 256,
  bucketCompressionsConcurrencyMax: 8,
  /** How long a node waits for the others to report that they no longer read a chunked blob, and how often it checks. */
  bucketChunkedReadsWaitMilliseconds: 2500,
  bucketChunkedReadsPollMilliseconds: 100,
  /** Broken names that a rebuild lists. */
  brokenNamesCountMax: 10_000,
  /** Blobs per delete batch. */
  bucketDeleteBatchCountMax: 4096,
  /** Page size of the object cache on the local disk. */
  cachePageBytes: 64 * kib,
  /** The least that a miss fetches. A page has at most 16 sectors. */
  cacheSectorBytes: 4 * kib,
  cacheReadAround: {
    /** A miss fetches up to `growth` times what the last misses have fetched within this distance, and at most this. */
    windowBytesMax: mib,
    growth: 4,
    missesCountMax: 128,
    /** The extra bytes that each byte read pays for, and how many can be saved up. */
    creditPerByte: 2,
    creditBytesMax: 32 * mib,
  },
  /** The first read of a long record. A longer head takes a second read. */
  cacheRecordHeadBytes: kib,
  /** Bytes queued for writing to the cache. Beyond this, data is not cached. */
  cacheWritesBytesMax: 64 * mib,
  /** Memory for prefetched pages, in flight or waiting for their readers, over all reads. */
  prefetchBytesMax: 128 * mib,
  /** Prefetch requests in flight. Below `objectConnectionsCountMax`, so that commits and small reads do not queue. */
  prefetchConcurrencyMax: 48,
  /** How far a sequential read is prefetched. */
  prefetchWindowBytes: { first: 4 * mib, most: 64 * mib },
  /** The window is fetched in this many spans, within these sizes. A request costs about as much CPU time as a MiB. */
  prefetchSpansCount: 4,
  prefetchSpanBytes: { least: mib, most: 8 * mib },
  /** Chunks that are prefetched per span. */
  prefetchChunksCountMax: 4096,
  /** Prefetched pages wait this long in memory for their reader. Afterwards only the cache file has them. */
  prefetchPinnedMilliseconds: 5000,
} as const;
