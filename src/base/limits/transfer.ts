// Shared limits of compression on the wire, and of delta transfers.

import { kib, mib } from '../units.js';

export const transferLimits = {
  /** Content of each frame that Cairn sends. A received frame up to this size needs no streaming decoder. */
  zstdFrameContentBytes: 256 * kib,
  /** Bytes that a thread compresses or decompresses per event loop turn, and the least that one step counts for. */
  zstdTurnBytes: 512 * kib,
  zstdStepBytesMin: 4 * kib,
  /** A measurement of a link ends after this many bytes. */
  linkSampleBytes: mib,
  /** Unless the link is known to be fast, RPC requests are written in pieces of this size, to observe their progress. */
  linkPieceBytes: 128 * kib,
  /** Longest time for which a piece of a probe waits for its acknowledgment, or delays other calls. */
  linkProbeMillisecondsMax: 100,
  /** Size of a file's parts during a probe. */
  linkProbePartBytes: 512 * kib,
  /** Smallest average size of a transfer chunk. */
  deltaChunkBytesMin: 16 * kib,
  /** A delta must save one byte in this many. A base is compared only up to this many times the size of the target. */
  deltaRatioMax: 8,
  /** Consecutive chunks are merged into steps of up to this size, which is also the most new data per message. */
  deltaStepBytesMax: mib,
  /** Shortest copy that does not end the content: the shortest transfer chunk. Each copy costs at least a block's read. */
  deltaCopyBytesMin: 4 * kib,
  /** Longest chunk in a chunk list. */
  listedChunkBytesMax: 4 * mib,
  /** A file with more stored chunks is compared like a blob. Also the most that one delta reuses. */
  storedChunksCountMax: 2 ** 22,
  /** All copies of one delta together, as a multiple of the size of its base. */
  deltaCopyFactorMax: 4,
  /** Steps per Assemble message, stored chunks per step, and ranges per ReadRanges call. */
  deltaStepsCountMax: 1024,
  /** From this size, the upload of a file without a base looks for its chunks in the whole store. */
  lookedUpFileBytesMin: 16 * mib,
  /** The length of a window of a sample, in average chunks. */
  sampleWindowChunksCount: 8,
} as const;
