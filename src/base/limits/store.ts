// The store on disk: blobs, the log, the table of rows, reads.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const storeLimits = {
  /** Largest blob. Larger files are made of chunks. */
  blobBytesMax: 1024 * gib,
  /** Checksummed unit of stored bytes. */
  blockBytes: 64 * kib,
  /** Most bytes that one `BlobHandle.read` may ask for, and so that one reader reads ahead. */
  readBytesMax: mib,
  /** Blobs up to this many bytes are records of the log; larger ones have files of their own. */
  packedBlobBytesMax: 64 * kib,
  /** Entries of a large blob's checksum table that a reader fetches at once: enough for 256 MiB, 16 KiB of memory. */
  checksumPageBlocks: 4096,
  /** Such pages kept for one open blob. A table with no more pages is fetched as a whole. */
  checksumPagesCountMax: 8,
  /**
   * Pieces of a block whose checksums are remembered, so that a range
   * need not read and check its first and last block as a whole.
   */
  blockPieceBytes: 4 * kib,
  /** Files of large blobs that a thread keeps open for later readers, and memory for their checksums. */
  openLargeFilesCountMax: 256,
  openLargeFilesBytesMax: 64 * mib,
  /** Time after which such a file is closed if nobody reads it. */
  openLargeFileIdleMilliseconds: 60_000,
  /** Bytes that one write buffers between two pieces of its source. At least `packedBlobBytesMax`. */
  spoolBufferBytes: 64 * kib,
  /**
   * Pieces of a large blob of at least this size are written as they come; smaller ones are gathered up to `spoolBufferBytes`.
   */
  spoolBufferedBytesMax: 32 * kib,
  /** Bytes of a large blob that are written before a sync starts beside the writing. */
  syncAheadBytes: 16 * mib,
  /** Length of the CAIRN file of a data directory. */
  storeFileBytesMax: 4096,
  /** Bytes of the saved table written or read in one step. */
  tablePieceBytesMax: mib,
  /** Bytes of records that one group commit writes. */
  groupCommitBytesMax: 4 * mib,
  /** Records that one group commit writes, so that the work for them in one turn of the event loop stays short. */
  groupCommitRecordsCountMax: 384,
  /** Bytes of records that wait for a group commit; further appends wait for room. */
  appendQueueBytesMax: 64 * mib,
  /** Appends that wait for room and may continue in one turn of the event loop. */
  appendersLetInCountMax: 64,
  /**
   * Small blobs that all calls of `writeMany` together hash and queue in one
   * turn of the event loop. The count or the bytes reached first end the turn.
   */
  writeSliceCountMax: 256,
  writeSliceBytesMax: mib,
  /**
   * Payloads up to this size are copied next to the heads of their records
   * before they are written; larger ones are written from where they are.
   */
  coalescedPayloadBytesMax: 8 * kib,
  /** Bytes of waiting records at which an append is refused that has not waited for room. */
  appendQueueBytesRefused: 256 * mib,
  /** Largest meta and largest payload of a record. */
  recordMetaBytesMax: 4 * kib,
  recordPayloadBytesMax: 256 * mib,
  /** Bytes that a scan of the log holds at a time. At least a record's header, meta and largest block table. */
  scanWindowBytes: mib,
  /** Most bytes that opening a record reads at once, before its length is known. */
  recordFirstReadBytesMax: 136 * kib,
  /** The same for a record that is longer than that. */
  recordHeadReadBytes: 4 * kib,
  /** A read up to this size may block the event loop instead of using a thread: a record with a small blob. */
  promptReadBytesMax: 68 * kib,
  /** Size of the reusable buffers for small reads of that kind, and how many are kept unused. */
  pooledRecordBytes: 17 * kib,
  pooledRecordsCountMax: 64,
  /** Time that such a read saves, besides the copying, which takes a thread as long; and the most time that it is charged for. */
  promptReadWorthMicroseconds: 20,
  /** Over how many reads that were handed to a thread it is measured whether that takes longer now. */
  promptReadHandOversCount: 16,
  promptReadCopiedBytesPerMicrosecond: 4 * kib,
  promptReadChargeMillisecondsMax: 5,
  /** After a read that took longer, the system is asked whether the thread waited for a processor. */
  promptReadSlowMicroseconds: 200,
  /** Most credit that such reads can save up, and how long none is made once the credit is used up. */
  promptReadCreditMillisecondsMax: 20,
  promptReadPauseMillisecondsMin: 10,
  promptReadPauseMillisecondsMax: 1000,
  /**
   * How long a write from another thread than the store's goes on before it asks to be told when another write stores its blob.
   */
  sharedStoredPollMilliseconds: 50,
  /** Segments that a thread other than the log's keeps open for reading. */
  sharedSegmentsCountMax: 256,
  /** For larger blobs the parents of their trees are kept in files. For others they are computed for every slice. */
  outboardlessBlobBytesMax: mib,
  /** Blobs that a thread reads at the same time to make such files, and to compute parents for single slices. */
  outboardFilesInFlightCountMax: 2,
  outboardsInMemoryInFlightCountMax: 8,
  /** Such files that a thread keeps open for later slices. */
  idleOutboardsCountMax: 64,
  /** Bytes that a reader fetches from such a file at once. */
  outboardPageBytes: 8 * kib,
  /** Parents that may be held in memory where no file can be made: those of a blob of 4 GiB. */
  outboardInMemoryBytesMax: 16 * mib,
  /** Largest note, how many are read in one turn of the event loop, and listed at once. */
  keyRecordBytesMax: 16 * kib,
  keyRecordsPerTurnCountMax: 256,
  keyRecordsListedCountMax: 4096,
  /** Short notes that each thread remembers, 80 bytes each. */
  recentKeyRecordsCountMax: 65_536,
  /** Segments whose headers are read at the same time when a log is opened. */
  segmentOpensCountMax: 64,
} as const;
