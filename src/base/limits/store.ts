// Shared limits of the local store: disk space, the index, the log and reads.

import { kib, mib } from '../units.js';

export const storeLimits = {
  /** A damaged blob is hashed before it is read up to this size, and a larger one while it is read. */
  recheckedBlobBytesMax: 256 * mib,
  reserveDiskDivisor: 8,
  /** Records that compaction scans per event loop turn. */
  compactionStepRecordsMax: 256,
  /** Index rows read or written per step. */
  indexStepRowsMax: 500,
  /** Dirty rows that trigger an index flush before the next maintenance round. */
  indexLagRowsMax: 65_536,
  /** Fewest changes that cause a checkpoint of the in-memory blob table. */
  tableSaveChangesMin: 250_000,
  /** Space reserved for when the disk fills up. On a small disk, the disk size divided by `reserveDiskDivisor`. */
  reserveBytes: 32 * mib,
  /** Retry interval for a write that the disk rejected. */
  diskRetryMilliseconds: 500,
  /** Free space needed to open a LevelDB, in addition to the size of its logs. */
  levelOpeningBytes: 64 * kib,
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
  /** The same for the chunks of files. It is the largest chunk of the default chunking. */
  packedChunkBytesMax: 2 * mib,
  /** Spool buffer of one write. At least `packedBlobBytesMax`. */
  spoolBufferBytes: 64 * kib,
  /** Bytes per group commit. */
  groupCommitBytesMax: 4 * mib,
  /** Bytes queued for group commit. Further appends wait (backpressure). */
  appendQueueBytesMax: 64 * mib,
  /** Blocked appends that are woken per event loop turn. */
  appendersWokenCountMax: 64,
  /** Small blobs, and bytes, that all `writeMany` calls together hash and queue per event loop turn. */
  writeSliceCountMax: 256,
  writeSliceBytesMax: mib,
  /** Hard limit of the append queue: an append that skipped the backpressure is refused above this. */
  appendQueueBytesRefused: 256 * mib,
  /** Buffer of a log scan. Must fit a record's header, metadata and largest block table. */
  scanWindowBytes: mib,
  /** A record up to this size is opened with a single read. */
  recordFirstReadBytesMax: 136 * kib,
  /** Size of the first read of a longer record. */
  recordHeadReadBytes: 4 * kib,
  /** Largest record that may be read synchronously instead of using the thread pool: one with a small blob. */
  promptReadBytesMax: 68 * kib,
  /** Largest synchronous read: the two blocks of a short range. */
  promptRangeBytesMax: 136 * kib,
  /** Largest file that may be opened and closed synchronously: a chunk. Closing a deleted file frees all its blocks. */
  promptFileBytesMax: 2 * mib,
  /** After this long, a worker thread's write asks to be notified if another write stores the same blob. */
  sharedStoredPollMilliseconds: 50,
  /** Larger blobs get their outboard during the upload, or from a scan. Up to this size, the first slice builds it. */
  lazyOutboardBlobBytesMax: 256 * mib,
  /** An upload buffers the parents of this many bytes. A power of two, and at least one chunk group. */
  outboardRunBytes: 2 * mib,
  /** Largest key record, records read per event loop turn, and records per list page. */
  keyRecordBytesMax: 16 * kib,
  keyRecordsPerTurnCountMax: 256,
  keyRecordsListedCountMax: 4096,
} as const;
