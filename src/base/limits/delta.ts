// Limits of delta transfers, which send only the chunks that the receiver lacks.

const kib = 1024;
const mib = 1024 * kib;

export const deltaLimits = {
  /** Smallest average size of a transfer chunk. It doubles for content that would have more than this many chunks. */
  deltaChunkBytesMin: 16 * kib,
  deltaChunksCountMax: 2 ** 20,
  /** A delta must save one byte in this many. A base is compared only up to this many times the size of the target. */
  deltaRatioMax: 8,
  /** Consecutive chunks are merged into steps of up to this size, which is also the most new data per message. */
  deltaStepBytesMax: mib,
  /** Shortest copy that does not end the content: the shortest transfer chunk. Each copy costs at least a block's read. */
  deltaCopyBytesMin: 4 * kib,
  /** All copies of one delta together, as a multiple of the size of its base. */
  deltaCopyFactorMax: 4,
  /** Steps per Assemble message, and ranges per ReadRanges call. */
  deltaStepsCountMax: 1024,
  /** Bytes of content that a client describes per Assemble message, so that the server never waits long for the next. */
  deltaMessageSpanBytesMax: 64 * mib,
  /** Bytes that a client requests per ReadRanges call. Each call decides about compression again. */
  deltaReadBytesMax: 32 * mib,
  /** Consecutive attempts at a delta upload that break without progress, before the client uploads the whole content. */
  deltaUploadsCountMax: 2,
  /** From this size, an upload compares samples before it compares whole chunk lists. */
  sampledUploadBytesMin: 128 * mib,
  /** The length of a window of a base's sample, in average chunks, and the windows per page. */
  sampleWindowChunksCount: 8,
  samplePageWindowsCountMax: 64,
  /** The least number of runs in the sample of local content. */
  sampleRunsCount: 32,
  /** A page of a chunk list ends after this much content, or after this long. */
  chunkListPageBytes: 64 * mib,
  chunkListPageMilliseconds: 5000,
  /** Pages that a server computes concurrently. */
  chunkListConcurrencyMax: 4,
  /** Cached pages, enough for about 14 GiB of content, and the memory charged for each in addition to its rows. */
  chunkListCacheBytesMax: 16 * mib,
  chunkListEntryBytes: 512,
  /** Small blobs that one Promote call holds in memory. */
  promotedBatchBytesMax: mib,
  /** From this size, `put` checks whether the server has a collectable copy before it uploads. */
  promotedPutBytesMin: mib,
  /** From this size, a file upload checks whether the server has the content as a blob. */
  copiedFileBytesMin: mib,
  /** Smallest file for which a resumable upload looks for an earlier version. */
  deltaFileBytesMin: 4 * kib,
  /** Removed files whose sizes are compared with that of a new file, to find its earlier version. */
  renameCandidatesCountMax: 256,
  /** Sync lists the earlier tree to find a renamed file only if the file has this many bytes for each of its entries. */
  renameSearchBytesPerEntry: 512,
  /** Paths whose last transferred content the commands remember, in each of 256 cache files. */
  rememberedBasesCountMax: 64,
} as const;
