// Limits of the object store client.

const kib = 1024;
const mib = 1024 * kib;

export const objectStoreLimits = {
  /** Largest single read from an object. */
  objectReadBytesMax: 64 * mib,
  /** Largest response that is not object data, such as a page of a listing. */
  objectResponseBytesMax: 8 * mib,
  /** Connections to an object store, and a separate pool for large objects, so that they do not block small ones. */
  objectConnectionsCountMax: 64,
  objectPartConnectionsCountMax: 16,
  /** Calls in flight, including those queued for a connection. Further ones are refused. */
  objectCallsCountMax: 16_384,
  /** How long a failing call is retried. A request that keeps transferring bytes has no deadline. */
  objectCallMillisecondsMax: 20_000,
  /** Extra silence that an upload is allowed, while socket buffers drain and the server stores the bytes. */
  objectGraceMilliseconds: { perMebibyte: 1000, most: 60_000 },
  /** Inactivity timeout of one attempt. It doubles, so that a consistently slow server eventually succeeds. */
  objectSilenceMilliseconds: { first: 4000, most: 16_000 },
  /** Backoff between attempts. */
  objectRetryMilliseconds: { first: 50, most: 4000 },
  /** Larger objects use a multipart upload, with parts of at least this size, and at most S3's limit of parts. */
  objectPartBytes: 16 * mib,
  objectPartsCountMax: 10_000,
  /** Concurrent part uploads per object. */
  objectPartsConcurrencyMax: 4,
  /** Objects per delete request. */
  objectDeleteBatchCountMax: 1000,
  /** Single deletes in flight, on a server without batch deletes. */
  objectDeletesConcurrencyMax: 16,
  /** The client compensates for clock skew above this. Object stores reject requests that are 15 minutes off. */
  objectClockSkewMilliseconds: 60_000,
  /** Temporary credentials are renewed this long before they expire. A failed renewal is retried at this interval. */
  objectKeysRenewedMilliseconds: 5 * 60_000,
  objectKeysRetryMilliseconds: 10_000,
  /** Least interval between reloads of rejected credentials that have no expiry, such as those in a file. */
  objectKeysReloadMilliseconds: 1000,
  /** Timeout of one credential lookup. */
  objectKeysLookupMillisecondsMax: 30_000,
  /** Timeout in milliseconds, and retries, of a request to the metadata service of a container or an instance. */
  objectRoleLookup: { timeout: 2000, maxRetries: 1 },
  /** Longest key prefix in a bucket. S3 allows 1,024 bytes for the whole key. */
  objectFolderBytesMax: 512,
  /** Characters of the object store's message that are quoted in an error. */
  objectMessageCharactersMax: 300,
} as const;
