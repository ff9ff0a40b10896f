// Ranges, bodies and forms over plain HTTP.

const kib = 1024;
const mib = 1024 * kib;

export const httpLimits = {
  /** Ranges in one GET, after overlapping ones have been merged. */
  rangesPerRequestCountMax: 64,
  /** A request's body in JSON: its bytes after decompression, and its values. */
  jsonBodyBytesMax: mib,
  jsonBodyFieldsCountMax: 65_536,
  /** The form by which the page has something saved: a path, a name and a token. */
  saveFormBytesMax: 64 * kib,
  /** Largest decompressed body: this many bytes, or this many for each compressed byte, whichever is more. */
  decodedBodyBytesFree: 64 * mib,
  decodedBodyRatioMax: 100,
  /** Fields of a form besides its files, and bytes of the headers of one part. */
  formFieldsCountMax: 64,
  partHeaderBytesMax: 8 * kib,
  /** Files of one batch upload or download. */
  batchFilesCountMax: 1000,
  /** Files of one batch that have been received and are being made durable. */
  batchFilesInFlightCountMax: 128,
} as const;
