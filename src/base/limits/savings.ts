// Limits of compression at rest and chunk sharing.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const savingsLimits = {
  /** The zstd level of stored frames. Higher levels save little more in blocks of 64 KiB. */
  storedCompressionLevel: 3,
  /** The zstd level with which a cache compresses uploads, and the least gain that it takes. */
  uploadCompressionLevel: 2,
  uploadCompressionGainFractionMin: 1 / 32,
  /** A cache keeps a client's frame that has at most this fraction of the blob's size. */
  keptFrameFractionMax: 7 / 8,
  /** The zstd level for a partial block that is compressed during a read. */
  transientCompressionLevel: 1,
  /** The sizes of blobs that may be compressed. The upper limit bounds the frame table, at 12 MiB. */
  compressedBlobBytesMin: kib,
  compressedBlobBytesMax: 64 * gib,
  /** A block or a blob stays plain unless compression saves this fraction of it. */
  compressionGainFractionMin: 1 / 8,
  /** A large blob is sampled first. The samples are shorter than blocks, and therefore need to shrink less. */
  compressionSampleBytes: 16 * kib,
  compressionSampleSpacingBytes: 256 * kib,
  compressionSamplesCountMax: 32,
  compressionSampleGainFractionMin: 1 / 10,
  /** Entries of a frame table that an open blob keeps in memory. They cover 256 MiB, and take 48 KiB. */
  framePageBlocks: 4096,
  /** Memory per thread for recently decompressed blocks of larger blobs, and for blobs of one block. */
  decodedBlocksBytesMax: 16 * mib,
  decodedBlobsBytesMax: 4 * mib,
  /** Cells that record when blobs were last used, 4 bytes each, and cells that count the readers of chunked blobs. */
  lastUseCellsCount: 2 ** 21,
  chunkedReaderCellsCount: 2 ** 14,
  /** How far ahead a reader of a chunked blob resolves the manifest. */
  chunkWindowBytes: 32 * mib,
  /** Memory per thread for the manifest nodes of random reads: those of about 100 GiB. A short manifest is cached only for a file's short ranges. */
  cachedManifestBytesMax: 8 * mib,
  cachedManifestChunksCountMin: 32,
  /** From this size, an incompressible blob is cut only if its sketch shows that it shares chunks. */
  sketchedBlobBytesMin: 16 * mib,
  /** Chunks in a sketch. One that is shared suggests that this part of the blob is. */
  sketchChunksCount: 8,
  /** Blobs that are remembered for each sampled chunk. */
  sketchHoldersCountMax: 4,
  /** Sketches in the metadata. Beyond this number, a blob is cut without one; in a cache it stays whole. */
  sketchesCountMax: 65_536,
  /** A cache cuts a blob only if this fraction of its sketch is shared. */
  cacheSharedFractionMin: 1 / 4,
  /** After so many sketches without a shared blob, a cache sketches half as many blobs, but at least one in `sketchStrideMax`. */
  sketchesPerHalvingCount: 16,
  sketchStrideMax: 16,
  /** A cache loads its sketches again after new blobs of this fraction of their number, and at least this many. */
  sketchesReloadFraction: 1 / 4,
  sketchesReloadCountMin: 256,
  /** New blobs that wait for a pass over a cache. Beyond this number, or after this time, the pass lists the store. */
  conversionBacklogCountMax: 16_384,
  cacheListingMilliseconds: 24 * 60 * 60_000,
  /** In a cache that evicts for every write, a conversion may always take this fraction of the size limit. */
  cacheWorkingFraction: 1 / 16,
  /** How long a split waits for a blob's chunks, and the largest blob whose conversion it waits for. */
  splitMillisecondsMax: 20_000,
  awaitedSplitBytesMax: 8 * mib,
  /** Conversions that splits have requested, of small and of large blobs each, and the small ones that run concurrently. */
  pendingSplitsCountMax: 64,
  awaitedSplitsConcurrencyMax: 4,
  /** Smallest average chunk size for sharing. Smaller chunks cost too much index memory. */
  sharedChunkAverageBytesMin: 128 * kib,
  /** Smallest chunk, other than the last, in a client's splice. With smaller ones the server cuts the blob itself. */
  splicedChunkBytesMin: 16 * kib,
  /** The chunks that a conversion looks up and stores together, and how many such batches are in flight. */
  sharedChunkBatchBytesMax: 4 * mib,
  sharedChunkBatchesConcurrencyMax: 2,
  /** Chunk claims in the metadata. Beyond this number, large blobs are only compressed. */
  chunkClaimsCountMax: 1_000_000,
  /** Blobs that wait for a check of their claims. Beyond this number, the server checks all claims. */
  pendingClaimsCountMax: 10_000,
  /** For how long at most the evictor skips chunked blobs, after evicting some has freed nothing. */
  unfreedChunksMilliseconds: 600_000,
  /** How long the evictor waits for other nodes to release the claims of the blobs that it has evicted. */
  claimReleaseMillisecondsMax: 3000,
  claimReleasePollMilliseconds: 50,
  /** The delay before a claim that a reader still needs is checked again. */
  claimRetryMilliseconds: 2000,
  /** The delay before the first full check of the claims, the interval between checks, and the delay after a failure. */
  firstClaimCheckMilliseconds: 2000,
  claimCheckMilliseconds: 24 * 60 * 60_000,
  claimCheckRetryMilliseconds: 10_000,
  /** Blobs per page of a pass over the store, and blobs that are compressed concurrently. */
  savingsListCountMax: 1000,
  compressionsConcurrencyMax: 4,
  /** Small blobs that are compressed concurrently. They share a group commit. */
  smallCompressionsConcurrencyMax: 16,
  /** Background passes per `--cold-after` period. */
  savingsPassesPerColdPeriod: 6,
  /** The rest after a pass is at least this multiple of the time that it spent listing blobs. */
  savingsListRestFactor: 10,
  /** Space is short above this fraction of a cache's size, or below this fraction of free disk space. */
  shortSpaceCacheFraction: 0.6,
  shortSpaceDiskFraction: 0.1,
  /** While space is short, a blob is cold after this time, and a cache on a disk examines its new blobs this often. */
  shortSpaceColdMilliseconds: 10_000,
  /** After a pass, a log segment is compacted if this fraction of it is dead. */
  thoroughCompactionDeadFraction: 0.25,
} as const;
