// Limits of files, chunks, resumable uploads and tree names.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const filesLimits = {
  /** Bounds on the average size of content-defined chunks, the same as in the Remote Execution API. */
  cdcAverageBytesMin: kib,
  cdcAverageBytesMax: mib,
  /** Largest fixed-size chunk. */
  fixedChunkBytesMax: gib,
  /** Chunks per manifest leaf, and children per branch. Part of the format. */
  manifestRowsCountMax: 512,
  /** Height of a manifest, including its leaves. */
  manifestHeightMax: 5,
  /** Largest file that a client-built manifest may describe: 64 TiB, in chunks of the default average size. */
  storedFileChunksCountMax: 512 ** 3,
  storedFileBytesMax: 64 * 1024 * gib,
  /** Largest manifest node: a 24-byte header and 512 rows of 72 bytes. */
  manifestNodeBytesMax: 24 + 512 * 72,
  /** Chunks up to this size (all content-defined ones) are buffered in memory before storing, budget permitting. */
  bufferedChunkBytesMax: 4 * mib,
  /** Bytes of a chunk that an upload may buffer without a grant from the memory budget. */
  bufferedChunkBytesMin: 64 * kib,
  /** Bytes of an upload that are chunked and hashed per event loop turn. */
  uploadSliceBytes: mib,
  /** Chunk writes in flight per upload while the next chunk is received. */
  chunkWritesInFlightCountMax: 4,
  /** Longest file name, in UTF-8. */
  fileNameBytesMax: 1024,
  filesPageCountDefault: 20,
  filesPageCountMax: 100,
  /** Largest page of the listings that have a cursor. */
  filesCursorPageCountMax: 1000,
  /** Rows of a subfolder that a folder listing reads through. Beyond about this many, a new seek is cheaper. */
  folderRowsPerSeekCount: 8,
  /** Cached start positions of file list pages, valid until a file changes. */
  listMarksCountMax: 4096,
  /** Chunks listed in an upload's response. Also the default and maximum size of a page of chunks. */
  uploadChunksListedCountMax: 1000,
  /**
   * An upload session that receives data continuously saves its progress once both this many bytes and this much time
   * have passed. For a fast sender, syncing more often costs more than resending after a crash.
   */
  uploadSaveBytes: 64 * mib,
  uploadSaveMilliseconds: 1000,
  /** After a request to an upload session has stalled this long, another request may take over the session. */
  uploadStalledMilliseconds: 5000,
  /** Lifetime of an idle upload session, and of the record of a completed one. */
  uploadLifetimeMilliseconds: 24 * 3600 * 1000,
  /** No upload session expires this soon after startup, so that clients can resume after any length of downtime. */
  uploadStartupGraceMilliseconds: 3600 * 1000,
  /** Interval of the scan for expired upload sessions. */
  uploadSweepMilliseconds: 600_000,
  /** Longest name by which a client identifies itself to an upload session. */
  uploadSenderCharactersMax: 64,
  /** Versions added per transaction, each to a different file. Each uses up to four of `kvOperationsCountMax`. */
  versionsPerTxnCountMax: 32,
  /** Versions in all concurrent transactions. */
  versionsInFlightCountMax: 512,
  /** Files deleted per transaction. Each uses three of `kvOperationsCountMax`. */
  filesDeletedPerTxnCountMax: 32,
  /** Files moved per transaction. Each uses three of `kvOperationsCountMax`. */
  filesMovedPerTxnCountMax: 40,
  /** Files whose digests one request looks up concurrently, and pieces that the whole server reads for digests. */
  fileDigestsConcurrencyMax: 16,
  fileDigestReadsConcurrencyMax: 4,
  /** Concurrent conversions between a folder and a tree, and the large files that each converts concurrently. */
  folderConversionsCountMax: 8,
  convertedFilesConcurrencyMax: 2,
  /** A converted file with more chunks shares them only once its blob is cold. */
  convertedFileChunksCountMax: 500_000,
  /** Symbolic links and empty directories that are listed after opening a tree as files. */
  skippedPathsListedCountMax: 100,
  /** `file put -r` and `file get -r` batch the files up to this size, in requests of up to this size. */
  batchedFileBytesMax: 256 * kib,
  fileBatchBytesMax: 8 * mib,
  /** They also batch files up to this size that the other side lacks, since those have no base for a delta. */
  batchedNewFileBytesMax: mib,
  /** Requests in flight while `file rm -r` deletes a folder. */
  fileDeletesConcurrencyMax: 12,
  /**
   * Attempts and backoff for an update of a file or tree name that conflicts with concurrent ones. The total is several
   * seconds, since other servers do not yield to a writer that keeps losing.
   */
  commitAttemptsCountMax: 200,
  commitRetryMilliseconds: { first: 1, most: 32 },
  /** GC roots whose references are marked per event loop turn. */
  rootsPerTurnCountMax: 16,
  /** A revision that a watch has not reached after this long is attributed to another user of a shared etcd. */
  foreignRevisionMilliseconds: 500,
  /** How often a server records the revision of an external database, to notice a restore of it. */
  reachedRevisionMilliseconds: 1000,
  /** Changes that GC replays concurrently. On a bucket, each new root may cost a request. */
  replayedChangesCountMax: 256,
  /** Longest tree name, and longest name of its source host, in UTF-8. */
  namedTreeNameBytesMax: 255,
  namedTreeHostBytesMax: 255,
  /** The patterns and paths that a version records as left out. A full page of versions must fit in one message. */
  treeOmissionsBytesMax: 16 * kib,
} as const;
