// Limits of background disk maintenance and of LevelDB.

const kib = 1024;
const mib = 1024 * kib;

export const diskLimits = {
  /** Bytes of log lines buffered while the server's log is not writable, and the retry interval. */
  logHeldBytesMax: 64 * kib,
  logRetryMilliseconds: 1000,
  /** Longest description of the owner in a lock file. */
  lockOwnerTextBytesMax: 64,
  /** How often a server checks that its open files are still at their paths. */
  fileWatchMilliseconds: 3000,
  /** The large blobs whose files a start looks for. */
  startFileSampleCount: 16,
  /** A log segment is sealed when it reaches this size. */
  segmentBytesTarget: 256 * mib,
  /** Concurrent appends during compaction, and their payloads. */
  compactionAppendsMax: 256,
  compactionAppendBytesMax: 2 * mib,
  /** On a full disk, a segment less than half dead is still compacted if that frees this many bytes. */
  compactionGainBytesMin: 64 * kib,
  /** Records that compaction scans per event loop turn. */
  compactionStepRecordsMax: 256,
  /** Index rows read or written per step. */
  indexStepRowsMax: 500,
  /** LevelDB's block cache for the index. The table keeps the rows that are used, and random hashes share no blocks. */
  indexCacheBytes: mib,
  /** Hashes that are remembered as absent from the index, although the filter may hold them. */
  indexMissesCountMax: 65_536,
  /** Dirty rows that trigger an index flush before the next maintenance round. */
  indexLagRowsMax: 65_536,
  /** The newest tables of the index are verified when it opens, up to this size. */
  indexCheckAtStartBytesMax: 2 ** 22,
  /** The Bloom filter is rebuilt when its insertions exceed twice the blob count by this many. */
  filterStaleCountMin: 100_000,
  /**
   * The in-memory blob table is checkpointed when its changes exceed both `tableSaveChangesMin` and one per
   * `tableSaveRowsPerChange` rows, or when the log has grown by more than both `tableSaveLogBytesMin` and
   * `tableSaveLogBytesPerByte` times the table's size.
   */
  tableSaveChangesMin: 250_000,
  tableSaveRowsPerChange: 4,
  tableSaveLogBytesMin: 256 * mib,
  tableSaveLogBytesPerByte: 8,
  /** On a small disk, a segment is the disk size divided by this, but at least `segmentBytesMin`. */
  segmentDiskDivisor: 64,
  segmentBytesMin: mib,
  /** Likewise for the size limit of a cache, which leaves compaction a hundredth of it. */
  segmentCacheDivisor: 256,
  /** Space reserved for when the disk fills up. On a small disk, the disk size divided by `reserveDiskDivisor`. */
  reserveBytes: 32 * mib,
  /** A disk is full when its free space is less than the reserve divided by this: usually 64 KiB. */
  fullDiskReserveDivisor: 512,
  reserveDiskDivisor: 8,
  /** This share of the reserve is kept for deletions when a database needs space. */
  deletionReserveDivisor: 4,
  /**
   * Writing the reserve must leave its size divided by `reserveMarginDivisor` free. If `reserveSoonFactor` times its
   * size is free at startup, writing it is deferred.
   */
  reserveMarginDivisor: 4,
  reserveSoonFactor: 64,
  /** Size of the random pieces that make up the reserve, and pieces written per step. */
  reservePieceBytes: 64 * kib,
  reservePiecesCount: 16,
  /** Retry interval for a write that the disk rejected. */
  diskRetryMilliseconds: 500,
  /** How long reopening a LevelDB after a failed write waits for its readers. */
  levelQuietMillisecondsMax: 1000,
  /** Free space needed to open a LevelDB, in addition to the size of its logs. */
  levelOpeningBytes: 64 * kib,
} as const;
