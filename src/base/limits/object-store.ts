// Object stores.

const kib = 1024;
const mib = 1024 * kib;

export const objectsLimits = {
  /** Most bytes of an object that are read at once. */
  objectReadBytesMax: 64 * mib,
  /** Longest answer that is not an object: a page of a list. */
  objectResponseBytesMax: 8 * mib,
  /** Connections to an object store, and further ones for large objects, which would keep small ones waiting. */
  objectConnectionsCountMax: 64,
  objectPartConnectionsCountMax: 16,
  /** Calls under way, most of which wait for a connection; further ones are refused. */
  objectCallsCountMax: 16_384,
  /** How long a failed call is tried again, and a second more for each MiB that it sends. So much more may a long answer take, too. */
  objectCallMillisecondsMax: 20_000,
  objectMillisecondsPerMebibyte: 1000,
  /** Silence after which an attempt is given up; it doubles, so that a server that is always slow is heard out in the end. */
  objectSilenceMilliseconds: { first: 4000, most: 16_000 },
  /** Pauses between attempts; they double. */
  objectRetryMilliseconds: { first: 50, most: 4000 },
  /** Objects up to this size are sent in one piece, and larger ones in parts of at least this size, of which S3 takes so many. */
  objectPartBytes: 16 * mib,
  objectPartsCountMax: 10_000,
  /** Parts of one object that are sent at once. */
  objectPartsConcurrencyMax: 4,
  /** Objects that one request deletes. */
  objectDeleteBatchCountMax: 1000,
  /** An object store refuses requests from clocks that are wrong by a quarter of an hour. The client's is set right from here on. */
  objectClockSkewMilliseconds: 60_000,
  /** Keys that end are replaced so long before. If that fails, it is tried again after a pause. */
  objectKeysRenewedMilliseconds: 5 * 60_000,
  objectKeysRetryMilliseconds: 10_000,
  /** Length of a folder of a bucket: S3 takes 1,024 bytes for a whole name. */
  objectFolderBytesMax: 512,
  /** Characters of a server's message that an error repeats. */
  objectMessageCharactersMax: 300,
} as const;
