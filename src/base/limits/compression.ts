// Limits of compression on the wire, and of the measurement by which a client decides to use it.

const kib = 1024;
const mib = 1024 * kib;

export const compressionLimits = {
  /** Log2 of the largest zstd window: the size that the specification asks every decoder to support. */
  zstdWindowLogMax: 23,
  /** Memory of a streaming decoder in addition to its window: its tables, and buffers for four blocks. */
  zstdDecoderBytes: 640 * kib,
  /** A thread drops its WebAssembly decoders' memory when none is in use, if it has grown beyond this. */
  zstdIdleMemoryBytesMax: 32 * mib,
  /** Content of each frame that Cairn sends. A received frame up to this size needs no streaming decoder. */
  zstdFrameContentBytes: 256 * kib,
  /** The level for transfers. Level 1 is a third faster, and leaves about 7 % more bytes. */
  zstdTransferLevel: 3,
  /** Bytes that a thread compresses or decompresses per event loop turn, and the least that one step counts for. */
  zstdTurnBytes: 512 * kib,
  zstdStepBytesMin: 4 * kib,
  /** Content is compressed only if a sample of this many runs, of this length each, shrinks to this share. */
  zstdSampleRunsCount: 16,
  zstdSampleRunBytes: 512,
  zstdSampleFractionMax: 7 / 8,

  /** A measurement of a link ends after this much waiting, or after this many bytes. */
  linkSampleMilliseconds: 10,
  linkSampleBytes: mib,
  /** A measurement below this rate, about 300 Mbit/s, is slow. */
  slowLinkBytesPerMillisecond: 36 * kib,
  /** A client compresses after this many slow measurements, or that many if it has found the link fast. */
  slowLinkSamplesCount: 4,
  slowedLinkSamplesCount: 16,
  /** It probes the link again after this many consecutive fast measurements. The count doubles each time. */
  fastLinkSamplesCount: { first: 2, most: 64 },
  /** The least such count if the last probe's acknowledgments were late. It spans more than `streamWindowBytesMax`. */
  distantLinkSamplesCount: 24,
  /** A probe finds a link fast once this much has crossed it, and the last measurement was not slow. */
  linkProbeBytes: mib,
  /** Unless the link is known to be fast, RPC requests are written in pieces of this size, to observe their progress. */
  linkPieceBytes: 128 * kib,
  /** Longest time for which a piece of a probe waits for its acknowledgment, or delays other calls. */
  linkProbeMillisecondsMax: 100,
  /** Outside a probe, a request's waiting counts only beyond this size. Before it, the server's latency dominates. */
  linkMeasuredBytesMin: 512 * kib,
  /** A download counts as limited by the link if its reader has had to wait within this many bytes. */
  linkStarvedBytesMax: 256 * kib,
  /** The most that a slow link delivers to a waiting reader in one piece. */
  slowLinkBurstBytesMax: 64 * kib,
  /** Size of a file's parts during a probe. */
  linkProbePartBytes: 512 * kib,
  /** A transfer restarts to change compression only if this much remains, and it repeats no more than that. */
  restartRemainingBytesMin: 256 * kib,
  restartRepeatedBytesMax: 8 * mib,
} as const;
