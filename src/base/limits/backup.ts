// Limits of backup and restore.

const mib = 1024 * 1024;

export const backupLimits = {
  /** A page of metadata rows, stored as one blob: average row count, and maximum size unless it is a single row. */
  backupPageRowsCount: 128,
  backupPageBytesMax: mib,
  /** Blobs that a backup writes or lists with one call. */
  backupBatchCountMax: 1024,
  /** Blobs that a copy looks up with one call, and the batches that it transfers concurrently. */
  copyPageCountMax: 1024,
  copyBatchesConcurrencyMax: 4,
  /** Compressed blobs of one batch that are written concurrently. They share a group commit. */
  framedWritesConcurrencyMax: 128,
  /** How often a copy replaces damaged chunks of a blob, before it copies the blob plain. */
  chunkedCopyRoundsCountMax: 4,
  /** A running server stores a copied blob with more chunks whole. This bounds the list of their sizes, at 32 MiB. */
  copiedChunksCountMax: 2 ** 22,
  /** Names listed in one message about damaged or skipped items. */
  backupNamedCountMax: 10,
  /** Rows in one transaction that restores a single item. */
  restoredRowsCountMax: 16,
  /**
   * Each backup to a directory re-verifies about this many bytes of the repository, or more if that is needed to cover
   * all of it within `backupVerifyRoundsCountMax` backups. Within `backupVerifyMilliseconds` of the previous backup it
   * verifies proportionally less, but at least `backupVerifiedBytesMin`.
   */
  backupVerifiedBytes: 1024 * mib,
  backupVerifyRoundsCountMax: 32,
  backupVerifyMilliseconds: 20 * 3_600_000,
  backupVerifiedBytesMin: 4 * mib,
  /** Concurrent single-blob requests. */
  backupLookupsCountMax: 32,
  /** Attempts at a backup that has to start over because the server restarted. */
  backupRoundsCountMax: 5,
  /** How often a backup to an object store saves a checkpoint, from which an interrupted backup resumes. */
  backupSaveMilliseconds: 5 * 60_000,
  /** Size of the local disk cache for the objects of a backup being written or read. */
  backupCacheBytesMax: 256 * mib,
} as const;
