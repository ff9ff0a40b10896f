// Limits of garbage collection, eviction and other background work.

const kib = 1024;
const second = 1000;
const minute = 60 * second;
const hour = 60 * minute;

export const gcLimits = {
  /** Delay from releasing a GC root to collecting its blobs, so that roots released close together share one run. */
  gcDelayMilliseconds: 2 * second,
  /** Delay after a failed GC run. */
  gcRetryMilliseconds: 15 * second,
  /** GC that keeps failing this long is reported, even if the error is usually transient. */
  gcOutageMilliseconds: 10 * minute,
  /** Delay from startup to the first full GC, which avoids the startup load, and the interval after that. */
  firstFullGcMilliseconds: minute,
  fullGcMilliseconds: 24 * hour,
  /** Blobs that GC checks and deletes per batch. An upload of one of them waits for the whole batch. */
  gcBatchCountMax: 1000,
  /** Released roots, and candidate blobs of one root, tracked for incremental GC. Beyond either, a full GC runs. */
  releasedRootsCountMax: 100_000,
  gcCandidatesCountMax: 250_000,
  /** Fewer GC marks than this are computed quickly, and are not saved. */
  savedMarksCountMin: 10_000,
  /** The marks are saved only if they take at most this share of the free disk space. */
  savedMarksSpaceDivisor: 4,
  /** How often a server checks whether it has marks to save, and the interval once it has tried to. */
  marksCheckMilliseconds: minute,
  marksSaveMilliseconds: hour,
  /** How long a shutdown waits for the metadata to store the stamp of the marks. */
  marksStampMilliseconds: 10 * second,
  /** Attempts at an explicit delete that races with writes of the same blobs, or with unresponsive servers. */
  deletionTriesCountMax: 3,
  /** Versions pruned per transaction. The rest of `kvOperationsCountMax` is left for other rows. */
  prunedPerTxnCountMax: 100,
  /** Cells of the hash table of holds, and of leases without an entry, 4 bytes each. A power of two. */
  leaseCellsCount: 2 ** 22,
  /** The table of uses has a chain, of 4 bytes, for this much of a cache's size limit. The bounds are powers of two. */
  cacheBytesPerUseChain: 1024,
  useChainsCountMin: 2 ** 16,
  useChainsCountMax: 2 ** 22,
  /** Its entries, of 25 bytes, for each chain on average, and in one chain. Further blobs share cells. */
  useEntriesPerChain: 4,
  useChainLengthMax: 64,
  /** Its entries that background work visits in one event loop turn. */
  useEntriesPerTurn: 8192,
  /** How long a thread waits for its mutex. */
  useTableLockMilliseconds: 2 * second,
  /** The entries of deleted blobs are removed when the table has grown by this fraction. */
  leaseCensusGrowthFraction: 0.5,
  /** A cache that may break leases saves its LRU order, at 16 bytes for each blob, at most this often and this fast. */
  useCheckpointSecondsMin: 10,
  useCheckpointBlobsPerSecond: 2000,
  /** A lease is idle once this share of it has passed without a renewal. Only idle leases are recorded durably. */
  idleLeaseDivisor: 4,
  /** The interval of the checkpoints of idle leases: this share of the lease duration, up to a maximum. */
  leaseCheckpointDivisor: 16,
  leaseCheckpointSecondsMax: 600,
  /** The leases of read-only callers cover at most this share of a cache's size. */
  readerLeasesDivisor: 4,
  /** Rounds of eviction that a write waits for without progress. */
  evictionTriesCountMax: 3,
  /** How long a cache reports that it is full after it has refused a write. */
  refusalReportedSecondsMax: 300,
  /** How long a cache reports that it has evicted a blob within one lease period of its last use. */
  earlyEvictionReportedSeconds: 900,
  /** A server warns of a smaller cache, because the operator has probably left out the unit. */
  plausibleCacheBytesMin: 2 ** 20,
  /** How often a cache checks its size, and the pause after a pass that found too little to evict. */
  evictionCheckMilliseconds: second,
  evictionPauseSeconds: 10,
  /** In a large store, that pause is at least this multiple of the pass. */
  evictionPauseFactor: 4,
  /** Blobs that a server on a bucket lists when it hands its leases over. The leases of the others share cells. */
  handedOverBlobsCountMax: 2 ** 19,
  /** Approximate LRU: the evictor lists this many blobs, and evicts the oldest fraction before it lists the next ones. */
  evictionRunBlobsCount: 16_000,
  evictionRunFraction: 1 / 8,
  /** A blob above this size is evicted as if it had been unused for longer, by this fraction. */
  evictionLargeBlobBytes: 256 * kib,
  evictionLargeAgingFraction: 0.5,
  /** Blobs that it deletes together. Waiting writes are admitted between batches. */
  evictionBatchCountMax: 256,
  /** Blobs from which it estimates what fills a cache. */
  evictionSampleBlobsCount: 2000,
  /** How often a cache checks again whether it may delete the damaged blobs that it has had to keep. */
  keptDamageRetryMilliseconds: { first: 2 * second, most: hour },
  /** An upload measures the disk as it grows, unless the free space is this multiple of its size. */
  ampleDiskFactor: 16,
  /** Interval of the check for stale key records. */
  staleKeyRecordsPauseMilliseconds: 60 * second,
  /** How long the tombstone of a deleted key is kept, in case a node missed the delete. */
  deletedKeyMilliseconds: 7 * 24 * hour,
  /** Cache keys and aliases tracked since the last explicit delete. Beyond this, the next delete reads them all. */
  cacheKeysRememberedCountMax: 100_000,
  /** How often the metadata's LevelDB tables are reread to detect corruption on disk. */
  tableCheckMilliseconds: 24 * hour,
  /** The newest tables of the metadata are verified at each start, up to this size. */
  tableCheckAtStartBytesMax: 2 ** 25,
  /** Delay before rereading a LevelDB table that looks damaged, since it may still be being written. */
  tableRecheckMilliseconds: second,
} as const;
