// What a store does with its disk in the background, and LevelDB.

const kib = 1024;
const mib = 1024 * kib;

export const diskLimits = {
  /** Bytes of log lines that wait while the server's log cannot be written, and the time between two attempts. */
  logHeldBytesMax: 64 * kib,
  logRetryMilliseconds: 1000,
  /** Longest note about its holder in a locked file. */
  lockOwnerTextBytesMax: 64,
  /** A segment that has reached this size takes no further record. */
  segmentBytesTarget: 256 * mib,
  /** Records that compaction appends at the same time. */
  compactionAppendsMax: 256,
  /** Bytes that compacting a segment must free on a full disk, where the segment need not be half dead. */
  compactionGainBytesMin: 64 * kib,
  /** Records that compaction looks at in one turn of the event loop. */
  compactionStepRecordsMax: 256,
  /** Rows of the index read or changed in one step. */
  indexStepRowsMax: 500,
  /** Changed rows at which the index is written without waiting for the next round of maintenance. */
  indexLagRowsMax: 65_536,
  /** A filter is rebuilt once it has been given this many hashes more than twice the number of blobs. */
  filterStaleCountMin: 100_000,
  /**
   * The table is saved again when the changes exceed `tableSaveChangesMin` and one for each `tableSaveRowsPerChange` rows; or
   * when the new bytes of the log exceed `tableSaveLogBytesMin` and `tableSaveLogBytesPerByte` for each byte of the table.
   */
  tableSaveChangesMin: 250_000,
  tableSaveRowsPerChange: 4,
  tableSaveLogBytesMin: 256 * mib,
  tableSaveLogBytesPerByte: 8,
  /** On a small disk a segment takes one part in this many of the disk, but at least `segmentBytesMin`. */
  segmentDiskDivisor: 64,
  segmentBytesMin: mib,
  /** Size of the reserve for the moment when the disk is full; on a small disk, one part in `reserveDiskDivisor` of the disk. */
  reserveBytes: 32 * mib,
  reserveDiskDivisor: 8,
  /**
   * Writing the reserve must leave one part in `reserveMarginDivisor` of its size free. If
   * this many times its size is free when the store opens, the reserve is written later.
   */
  reserveMarginDivisor: 4,
  reserveSoonFactor: 64,
  /** Size of the random pieces that the reserve is made of, and how many of them each step writes. */
  reservePieceBytes: 64 * kib,
  reservePiecesCount: 16,
  /** Time between two attempts to write what a disk has refused. */
  diskRetryMilliseconds: 500,
  /** How long reopening a LevelDB after a failed write waits for its readers. */
  levelQuietMillisecondsMax: 1000,
  /** Space that opening a LevelDB takes besides the size of its logs. */
  levelOpeningBytes: 64 * kib,
} as const;
