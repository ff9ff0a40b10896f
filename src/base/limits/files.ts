// Files, their chunks, uploads that resume, and names of trees.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const filesLimits = {
  /** Average length of chunks cut by their contents; the remote-execution API has the same bounds. */
  cdcAverageBytesMin: kib,
  cdcAverageBytesMax: mib,
  /** Chunks of a fixed length. */
  fixedChunkBytesMax: gib,
  /** Most chunks in a leaf of a manifest, and most children of a branch. Part of the format. */
  manifestRowsCountMax: 512,
  /** Levels of a manifest, its leaves included. */
  manifestHeightMax: 5,
  /** What a manifest that a client has stored itself may expand to: 64 TiB in chunks of the default average size. */
  storedFileChunksCountMax: 512 ** 3,
  storedFileBytesMax: 64 * 1024 * gib,
  /** Bytes of one node of a manifest: 512 rows of 72 bytes behind a head of 24. */
  manifestNodeBytesMax: 24 + 512 * 72,
  /**
   * A chunk up to this size, as are all that are cut by contents, is
   * gathered in memory before it is stored, if the budget allows it.
   */
  bufferedChunkBytesMax: 4 * mib,
  /** Bytes of its chunk that an upload may hold without asking the budget. */
  bufferedChunkBytesMin: 64 * kib,
  /** Bytes of an upload that are cut and hashed in one turn of the event loop. */
  uploadSliceBytes: mib,
  /** Chunks of one upload on their way to the disk while the next one is gathered. */
  chunkWritesInFlightCountMax: 4,
  /** Length of a file's name in UTF-8. */
  fileNameBytesMax: 1024,
  filesPageCountDefault: 20,
  filesPageCountMax: 100,
  /** Starts of pages that are remembered while no file changes. */
  listMarksCountMax: 4096,
  /** Chunks that the answer to an upload lists, and a page of them: by default and at most. */
  uploadChunksListedCountMax: 1000,
  /**
   * Bytes that arrive in a session without a pause are saved when there are so many, and so long after the last time: to wait for the
   * disk costs a quick sender more than to send again what a crash may lose.
   */
  uploadSaveBytes: 64 * mib,
  uploadSaveMilliseconds: 1000,
  /** Silence of a request that sends bytes to a session after which another request may take the session over. */
  uploadStalledMilliseconds: 5000,
  /** Life of a session that nobody continues, and of the record of a completed one. */
  uploadLifeMilliseconds: 24 * 3600 * 1000,
  /** Time in which no session expires after a start, so that senders can return however long the server was down. */
  uploadReturnMilliseconds: 3600 * 1000,
  /** Time between searches for expired sessions. */
  uploadSweepMilliseconds: 600_000,
  /** Length of the name that the sender of an upload session gives itself. */
  uploadSenderCharactersMax: 64,
  /** Versions that one transaction adds to as many files. Each takes up to four operations, of `kvOperationsCountMax`. */
  versionsPerTxnCountMax: 32,
  /** Versions in all transactions that are made at the same time. */
  versionsInFlightCountMax: 512,
  /** Files that one transaction deletes. Each takes three operations, of `kvOperationsCountMax`. */
  filesDeletedPerTxnCountMax: 32,
  /**
   * Attempts at a change of a file or a tree's name that conflicts with other changes, and the pauses between them: some seconds, since
   * other servers do not wait for whoever they outrun.
   */
  commitAttemptsCountMax: 200,
  commitRetryMilliseconds: { first: 1, most: 32 },
  /** Rows whose needed blobs are collected in one turn of the event loop. */
  rootsPerTurnCountMax: 16,
  /** How long a watch may take to reach a revision before that is taken for a change of foreign keys in a shared etcd. */
  foreignRevisionMilliseconds: 500,
  /** Length in UTF-8 of a tree's name, and of the name of the machine that it came from. */
  namedTreeNameBytesMax: 255,
  namedTreeHostBytesMax: 255,
} as const;
