// Files over one TCP connection.

const kib = 1024;
const mib = 1024 * kib;

export const lmofLimits = {
  /**
   * Body of an LMOF upload of version 1, in JSON and Base64, and the most bytes of a file that fit into an answer of that size.
   */
  lmofJsonBytesMax: 32 * mib,
  lmofJsonContentBytesMax: 24 * mib,
  /** Every other LMOF body, and the metadata before the bytes of a file in version 2. */
  lmofMetadataBytesMax: 64 * kib,
  /** Values in a body of version 1. */
  lmofFieldsCountMax: 1024,
  /** Bytes that all LMOF requests hold together. */
  lmofHeldBytesMax: 256 * mib,
  /** Requests of one LMOF connection that are processed at once; at the limit, nothing more is read from it. */
  lmofRequestsCountMax: 32,
  /** How long an LMOF connection may be idle. */
  lmofIdleMillisecondsMax: 120_000,
  /** A message that has begun must move this many bytes in this time, or its connection is closed. */
  lmofProgressBytesMin: 64 * kib,
  lmofProgressMillisecondsMax: 60_000,
} as const;
