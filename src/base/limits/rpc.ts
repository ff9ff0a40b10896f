// Limits of RPCs and the RPC fast path.

const kib = 1024;
const mib = 1024 * kib;

export const rpcLimits = {
  /** Bytes of blobs that the server accepts per BatchWrite. Cairn's own client sends less. */
  batchWriteAcceptedBytesMax: 16 * mib,
  /** Concurrent blob reads per batch. */
  batchConcurrencyMax: 64,
  /** Digests looked up per event loop turn, so that other requests can run in between. */
  lookupSliceCountMax: 1024,
  /** Unprocessed bytes of a fast path request at which its sender is paused. */
  fastPathHeldBytesMax: 32 * kib,
  /** Memory budget shared by all RPCs, for fully buffered messages and for responses assembled from blobs. */
  messageBudgetBytes: 256 * mib,
  /** Responses up to this size are copied next to their envelope header. */
  fastPathCopiedBytesMax: 16 * kib,
  /** In JSON on the fast path, `bytes` values of at least this length use Node's base64. */
  nativeBase64BytesMin: 256,
  /** Payload of one Download message. */
  downloadMessageBytesMax: 256 * kib,
  /** Longest deadline that a caller may set: the limit of Node's timers. */
  callMillisecondsMax: 2 ** 31 - 1,
  /** Interval of progress reports from a long-running call. */
  progressReportMilliseconds: 1000,
  /** Longest error message for one item of a batch. */
  itemMessageCharactersMax: 96,
} as const;
