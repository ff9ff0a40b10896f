// Limits of requests and responses in every protocol.

const kib = 1024;
const mib = 1024 * kib;

export const callsLimits = {
  /** Digests per NegotiateBlobs or FindMissing request. A response that lists them all fits `responseBytesMax`. */
  digestsPerRequestCountMax: 65_536,
  /** Items in one batch call. */
  batchItemsCountMax: 4096,
  /** Largest request of the methods that carry data, after decompression: a 16 MiB chunk plus framing. */
  requestMessageBytesMax: 16 * mib + 64 * kib,
  requestMessageFieldsCountMax: 524_288,
  /** Requests of the methods that take lists. `digestsPerRequestCountMax` digests fit, even as JSON. */
  listMessage: { bytesMax: 8 * mib, fieldsCountMax: 262_144 },
  /** Requests of the methods that need no credentials. A login with the longest password fits, even as JSON. */
  publicMessage: { bytesMax: 8 * kib, fieldsCountMax: 64 },
  /** Requests of all other methods. */
  ordinaryMessage: { bytesMax: 256 * kib, fieldsCountMax: 4096 },
  /** Nesting depth of a message. */
  messageDepthMax: 32,
  /** Memory charged for each decoded field. */
  decodedFieldBytes: 96,
  /** Longest error message sent to a caller. Longer ones are elided in the middle. */
  errorMessageCharactersMax: 1024,
  /** Responses are paginated or truncated to this size, since stock gRPC clients reject 4 MiB. */
  responseBytesMax: 3 * mib,
  /** Shorter responses are not compressed. */
  responseCompressBytesMin: kib,
  listPageCountDefault: 1000,
  listPageCountMax: 10_000,
  /** A call gets one extra second for this many bytes, sent or received, before it counts as slow. */
  slowTransferBytes: mib,
  /** Key records per response, each up to `keyRecordBytesMax` long. */
  keyRecordsInResponseCountMax: 128,
  /** Page size of lists that people read: accounts, tokens, named trees. */
  shortPageCountDefault: 20,
  shortPageCountMax: 100,
} as const;
