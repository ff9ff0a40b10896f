// Limits of plain HTTP: ranges, bodies and forms.

const kib = 1024;
const mib = 1024 * kib;

export const httpLimits = {
  /** Ranges in one GET, after overlapping ones have been merged. A request with more gets the whole content. */
  rangesPerRequestCountMax: 256,
  /** Size of a JSON request body after decompression, and the number of values in it. */
  jsonBodyBytesMax: mib,
  jsonBodyFieldsCountMax: 65_536,
  /** Largest form with which the web UI starts a download: a path with its selection, a name and a token. */
  saveFormBytesMax: 128 * kib,
  /** Children of a folder or directory that a request can select for an archive. */
  archiveSelectionCountMax: 1000,
  /** When the client wants the keep-alives of a slow call to begin, and the latest time that the server accepts. */
  keepAliveAfterSeconds: 2,
  keepAliveAfterSecondsMax: 3600,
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
  /** The percent-encoded name in which a link ends: the longest file name of most file systems. */
  linkNameCharactersMax: 255,
  /** Distinct lookups of one turn that a worker's later requests can join. */
  coalescedCallsCountMax: 16,
  /** Size and TTL of each of a worker's caches of names and links. The TTL covers a failed write that commits later. */
  cachedLookupsCountMax: 4096,
  cachedLookupMilliseconds: 60_000,
} as const;
