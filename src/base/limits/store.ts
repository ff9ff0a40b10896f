// Limits of the local store: blobs, the log, the blob table and reads.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const storeLimits = {
  /** Largest blob. Larger files are split into chunks. */
  blobBytesMax: 1024 * gib,
  /** The bytes that a write may receive without a measurement of the free disk. */
  admissionStepBytes: 4 * mib,
  /** Checksummed unit of stored bytes. */
  blockBytes: 64 * kib,
  /** Largest `BlobHandle.read`, and therefore the most that one reader reads ahead. */
  readBytesMax: mib,
  /** Blobs up to this size are records in the log; each larger blob gets its own file. */
  packedBlobBytesMax: 64 * kib,
  /** A writer may ask for a log record up to this size, where creating and syncing a file would cost more than the bytes. */
  packableBlobBytesMax: 256 * kib,
  /** Entries per page of a large blob's checksum table. A page covers 256 MiB and takes 16 KiB of memory. */
  checksumPageBlocks: 4096,
  /** Memory for the checksums of one cached blob: the table of 144 GiB, or the table and the pieces of 8 GiB. */
  cachedChecksumBytesMax: 9 * mib,
  /** Granularity of cached checksums within a block, so that a range need not verify its edge blocks in full. */
  blockPieceBytes: 4 * kib,
  /** Open files of large blobs cached per thread, and memory for their checksums. */
  openLargeFilesCountMax: 256,
  openLargeFilesBytesMax: 64 * mib,
  /** A full cache admits one of this many small files. The number is prime, so that no short cycle of reads is left out. */
  smallFileMissesPerAdmission: 17,
  /** Idle time after which a cached file is closed. */
  openLargeFileIdleMilliseconds: 60_000,
  /** Spool buffer of one write. At least `packedBlobBytesMax`. */
  spoolBufferBytes: 64 * kib,
  /** Pieces of a large blob from this size are written directly; smaller ones go through the spool buffer. */
  spoolBufferedBytesMax: 32 * kib,
  /** Bytes of a large blob written before a background sync starts. */
  syncAheadBytes: 16 * mib,
  /** Largest CAIRN file in a data directory. */
  storeFileBytesMax: 4096,
  /** Bytes of the blob table's checkpoint written or read per step. */
  tablePieceBytesMax: mib,
  /** Bytes per group commit. */
  groupCommitBytesMax: 4 * mib,
  /** Records per group commit, which bounds the work in one event loop turn. */
  groupCommitRecordsCountMax: 384,
  /** Bytes queued for group commit. Further appends wait (backpressure). */
  appendQueueBytesMax: 64 * mib,
  /** Blocked appends that are woken per event loop turn. */
  appendersWokenCountMax: 64,
  /** Small blobs, and bytes, that all `writeMany` calls together hash and queue per event loop turn. */
  writeSliceCountMax: 256,
  writeSliceBytesMax: mib,
  /** Payloads up to this size are copied next to their record headers before the write. Larger ones are not copied. */
  coalescedPayloadBytesMax: 8 * kib,
  /** Hard limit of the append queue: an append that skipped the backpressure is refused above this. */
  appendQueueBytesRefused: 256 * mib,
  /** Largest metadata and largest payload of a log record. */
  recordMetaBytesMax: 4 * kib,
  recordPayloadBytesMax: 256 * mib,
  /** Buffer of a log scan. Must fit a record's header, metadata and largest block table. */
  scanWindowBytes: mib,
  /** A record up to this size is opened with a single read. */
  recordFirstReadBytesMax: 136 * kib,
  /** Size of the first read of a longer record. */
  recordHeadReadBytes: 4 * kib,
  /** Largest read that may be synchronous instead of using the thread pool: a record with a small blob. */
  promptReadBytesMax: 68 * kib,
  /** Largest file that may be opened and closed synchronously: a chunk. Closing a deleted file frees all its blocks. */
  promptFileBytesMax: 2 * mib,
  /** Buffer for a range of up to one block, which can touch two. */
  shortRangeBufferBytes: 128 * kib,
  /** Least credit that a synchronous read earns: the cost of a thread pool hand-off. See `lib/log/prompt-reads.ts`. */
  promptReadCreditMicrosecondsMin: 20,
  /** Window of the moving average of the measured hand-off cost, in reads. */
  promptReadHandOversCount: 16,
  /** Assumed copy speed. A synchronous read is credited its copy time, which the pool would spend too. */
  promptReadCopiedBytesPerMicrosecond: 4 * kib,
  /** Most that one slow synchronous read is charged. */
  promptReadChargeMillisecondsMax: 5,
  /** After a slower synchronous read, the OS is queried for time spent waiting for a CPU, which is not charged. */
  promptReadSlowMicroseconds: 200,
  /** Most credit that synchronous reads can accumulate, and the range of the pause when it runs out. */
  promptReadCreditMillisecondsMax: 20,
  promptReadPauseMillisecondsMin: 10,
  promptReadPauseMillisecondsMax: 1000,
  /** After this long, a worker thread's write asks to be notified if another write stores the same blob. */
  sharedStoredPollMilliseconds: 50,
  /** Segments that each worker thread keeps open for reading. */
  sharedSegmentsCountMax: 256,
  /** Larger blobs get an outboard file with their hash tree's parent nodes. Smaller ones recompute them per slice. */
  outboardlessBlobBytesMax: mib,
  /** Larger blobs get their outboard during the upload, or from a scan. Up to this size, the first slice builds it. */
  lazyOutboardBlobBytesMax: 256 * mib,
  /** An upload buffers the parents of this many bytes. A power of two, and at least one chunk group. */
  outboardRunBytes: 2 * mib,
  /** Delay of the first scan for missing outboards, and the pause between scans. */
  outboardFirstScanMilliseconds: 5 * 60_000,
  outboardScanMilliseconds: 24 * 60 * 60_000,
  /** The free space that an outboard must leave to be built in the background. */
  outboardFreeBytesMin: 64 * mib,
  /** Blobs hashed concurrently per thread: to build outboard files, and to compute parent nodes for a single slice. */
  outboardFilesInFlightCountMax: 2,
  outboardsInMemoryInFlightCountMax: 8,
  /** Idle outboard files kept open per thread, and for how long. */
  idleOutboardsCountMax: 64,
  idleOutboardMillisecondsMax: 5000,
  /** Attempts to build an outboard file and open it before it is removed. */
  outboardBuildsCountMax: 2,
  /** Pause between the sweeps of outboard files. */
  outboardSweepMilliseconds: 5 * 60_000,
  /** Budget for the outboards of blobs on other machines: a share of the disk, or a size if the disk reports none. */
  remoteOutboardsDiskFractionMax: 0.05,
  remoteOutboardsBytesDefault: 1024 * mib,
  /** Size of one read from an outboard file. */
  outboardPageBytes: 8 * kib,
  /** Largest outboard held in memory when no file can be written: that of a 4 GiB blob. */
  outboardInMemoryBytesMax: 16 * mib,
  /** Largest key record, records read per event loop turn, and records per list page. */
  keyRecordBytesMax: 16 * kib,
  keyRecordsPerTurnCountMax: 256,
  keyRecordsListedCountMax: 4096,
  /** The least capacity of the cache of short key records, at 60 bytes each, and its most memory as a part of the index's. */
  recentKeyRecordsCountMin: 16_384,
  recentKeyRecordsMemoryFraction: 1 / 4,
  /** Segment headers read concurrently when a log is opened. */
  segmentOpensCountMax: 64,
  /** After a loss, the log skips this many segment ids: the lost part may have had segments that the index never saw. */
  segmentsSkippedAfterLossCount: 256,
  /** How far the record of the log's end may lag. */
  logProgressMilliseconds: 10,
} as const;
