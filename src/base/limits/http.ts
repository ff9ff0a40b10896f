// Limits of plain HTTP: ranges, bodies and forms.

const kib = 1024;
const mib = 1024 * kib;

export const httpLimits = {
  /** Ranges in one GET, after overlapping ones have been merged. */
  rangesPerRequestCountMax: 64,
  /** Size of a JSON request body after decompression, and the number of values in it. */
  jsonBodyBytesMax: mib,
  jsonBodyFieldsCountMax: 65_536,
  /** Largest form with which the web UI starts a download: a path, a name and a token. */
  saveFormBytesMax: 64 * kib,
  /** Decompression bomb guard: a body may expand to this many bytes plus this ratio times its compressed size. */
  decodedBodyBytesFree: 64 * mib,
  decodedBodyRatioMax: 100,
  /** Non-file fields per multipart form, and header bytes per part. */
  formFieldsCountMax: 64,
  partHeaderBytesMax: 8 * kib,
  /** Files per batch upload or download. */
  batchFilesCountMax: 1000,
  /** Files of one batch that are received but not yet durable. */
  batchFilesInFlightCountMax: 128,
} as const;
