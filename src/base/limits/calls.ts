// Calls and their answers, in every protocol.

const kib = 1024;
const mib = 1024 * kib;

export const callsLimits = {
  /** Digests in one NegotiateBlobs or FindMissing request: the answer that lists them all still fits `responseBytesMax`. */
  digestsPerRequestCountMax: 65_536,
  /** Items in one batch call. */
  batchItemsCountMax: 4096,
  /** Largest message of the methods that carry data: a 16 MiB chunk and its envelope. Lengths count after decompression. */
  requestMessageBytesMax: 16 * mib + 64 * kib,
  requestMessageFieldsCountMax: 524_288,
  /** Messages of the methods that take lists: `digestsPerRequestCountMax` digests fit, also in JSON. */
  listMessage: { bytesMax: 8 * mib, fieldsCountMax: 262_144 },
  /** Messages of the methods that need no credentials: a login with the longest password fits, also in JSON. */
  publicMessage: { bytesMax: 8 * kib, fieldsCountMax: 64 },
  /** Messages of all other methods. */
  ordinaryMessage: { bytesMax: 256 * kib, fieldsCountMax: 4096 },
  /** Levels of messages inside messages. */
  messageDepthMax: 32,
  /** The memory that a decoded field is counted as. */
  decodedFieldBytes: 96,
  /** Characters of an error message that a caller gets. Longer ones lose their middle. */
  errorMessageCharactersMax: 1024,
  /** Size that responses are cut to, by pages or items; stock gRPC clients refuse 4 MiB. */
  responseBytesMax: 3 * mib,
  /** Shorter answers are not worth compressing. */
  responseCompressBytesMin: kib,
  listPageCountDefault: 1000,
  listPageCountMax: 10_000,
  /** A call may take a second for so many bytes, both ways together, before it counts as slow. */
  slowTransferBytes: mib,
  /** Notes in one answer, which are up to `keyRecordBytesMax` long. */
  keyRecordsInResponseCountMax: 128,
  /** For lists made for people: accounts, tokens, named trees. */
  shortPageCountDefault: 20,
  shortPageCountMax: 100,
} as const;
