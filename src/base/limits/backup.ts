// Backups, and what is restored from them.

const mib = 1024 * 1024;

export const backupLimits = {
  /** Rows of the metadata that are stored as one blob: so many on average, and no more bytes than this, but for a single row. */
  backupPageRowsCount: 128,
  backupPageBytesMax: mib,
  /** Blobs that are copied together have at most `batchReadBytesMax`, and are so many. So many copies are made at once. */
  backupBatchCountMax: 1024,
  backupCopiesConcurrencyMax: 4,
  /** Names in one message about what is damaged or left out. */
  backupNamedCountMax: 10,
  /** Rows in one transaction that restores a single item. */
  restoredRowsCountMax: 16,
  /** Each backup to a directory reads about so much of it again, and more where so many backups would not read all of it. */
  backupVerifiedBytes: 1024 * mib,
  backupVerifyRoundsCountMax: 32,
  /** Concurrent requests about single blobs. */
  backupLookupsCountMax: 32,
  /** By how much the clocks of two writers of versions may differ before one of them counts as wrong. */
  clockSkewMillisecondsMax: 10 * 60_000,
  /** How often a backup begins anew because the server was restarted. */
  backupRoundsCountMax: 5,
  /** How often what a backup to an object store has come to is saved there, so that an interrupted one can go on. */
  backupSaveMilliseconds: 5 * 60_000,
  /** What objects of a backup may take up on the disk of the machine that writes or reads it. */
  backupCacheBytesMax: 256 * mib,
} as const;
