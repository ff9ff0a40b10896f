// Memory for bodies on their way in and out, in every protocol. Slow senders and readers share one budget of it.

const kib = 1024;
const mib = 1024 * kib;

export const memoryLimits = {
  /** Bytes that all streams together may hold beyond the minimum of each. */
  streamBudgetBytes: 64 * mib,
  /** The part of that budget that any stream may take; the rest is for readers that have proved fast. */
  unprovenBudgetBytes: 32 * mib,
  /** Size of a download's first read; it doubles as the client takes the bytes. */
  firstReadBytes: 64 * kib,
  /**
   * Largest read until the client has taken `provenReaderBytes`, more
   * than sockets and windows hold; from then on it is `readBytesMax`.
   */
  unprovenReadBytesMax: 256 * kib,
  provenReaderBytes: 16 * mib,
  /**
   * Size of the pieces that uploads hand to the store: the first, the largest of a single upload, and
   * the largest beside other uploads, so that they do not delay other calls. Each upload has two pieces.
   * The first has room for `streamWindowBytes`: what waits elsewhere keeps all that its socket read with it.
   */
  uploadBatchBytesMin: 64 * kib,
  uploadBatchBytesMax: mib,
  uploadBatchBytesBesideMax: 256 * kib,
  /** Memory of bodies that a thread keeps for the next ones. */
  bufferPoolBytesMax: 4 * mib,
  /** A piece of a body that is not taken or not sent for this long counts as stalled: the memory held for it is freed. */
  stalledPieceMilliseconds: 1000,
  /** Runs of bytes that are held as they came. Of further ones, those up to `copiedRunBytesMax` are copied into blocks. */
  uncopiedRunsCountMax: 16,
  copiedRunBytesMax: kib,
  copiedRunsBlockBytes: 16 * kib,
} as const;
