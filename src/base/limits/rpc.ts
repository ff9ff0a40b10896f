// RPCs, and the lane.

const kib = 1024;
const mib = 1024 * kib;

export const rpcLimits = {
  /** Bytes of blobs that the server accepts in one BatchWrite; our own client sends less. */
  batchWriteAcceptedBytesMax: 16 * mib,
  /** Blobs of one batch that are read at once. */
  batchConcurrencyMax: 64,
  /** Digests looked up in one turn of the event loop, so that other requests run in between. */
  lookupSliceCountMax: 1024,
  /** Bytes of a request on the lane that wait to be processed, at which its sender is paused. */
  fastPathHeldBytesMax: 32 * kib,
  /** Bytes that all RPCs together hold for messages that must be complete, and for answers assembled from blobs. */
  messageBudgetBytes: 256 * mib,
  /** Messages of these sizes are assembled in reusable memory, of which at most `fastPathPoolBytesMax` is kept unused. */
  fastPathPooledBufferBytesMin: 64 * kib,
  fastPathPooledBufferBytesMax: 4 * mib + 512 * kib,
  fastPathPoolBytesMax: 18 * mib,
  /**
   * Answers up to this size are copied behind the head of their envelope,
   * into buffers of which at most `fastPathPoolCountMax` are kept unused.
   */
  fastPathCopiedBytesMax: 16 * kib,
  fastPathPoolCountMax: 256,
  /** Payload of one Download message. */
  downloadMessageBytesMax: 256 * kib,
  /** Longest deadline a caller may set: Node's timers allow no more. */
  callMillisecondsMax: 2 ** 31 - 1,
  /** How often a call that works for long tells how far it has come. */
  progressReportMilliseconds: 1000,
  /** Characters of an error message about one item of a batch. */
  itemMessageCharactersMax: 96,
} as const;
