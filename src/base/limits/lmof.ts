// Limits of LMOF, the file protocol over one TCP connection.

const kib = 1024;
const mib = 1024 * kib;

export const lmofLimits = {
  /** Largest body of a version 1 upload (JSON with Base64), and the largest file that fits such a response. */
  lmofJsonBytesMax: 32 * mib,
  lmofJsonContentBytesMax: 24 * mib,
  /** Largest other body, and largest metadata before the file content in version 2. */
  lmofMetadataBytesMax: 64 * kib,
  /** JSON values in a version 1 body. */
  lmofFieldsCountMax: 1024,
  /** Memory budget shared by all LMOF requests. */
  lmofHeldBytesMax: 256 * mib,
  /** Concurrent requests per connection. At the limit, the server stops reading from it. */
  lmofRequestsCountMax: 32,
  /** Idle timeout of a connection. */
  lmofIdleMillisecondsMax: 120_000,
  /** A message in progress must transfer this many bytes in this time, or its connection is closed. */
  lmofProgressBytesMin: 64 * kib,
  lmofProgressMillisecondsMax: 60_000,
} as const;
