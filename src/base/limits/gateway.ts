// Limits of the gateways for build tools.

const kib = 1024;
const mib = 1024 * kib;

export const gatewayLimits = {
  /** Namespaces that get their own lookup counters. */
  namespacesCountedMax: 256,
  /** Namespaces that get their own counter of misses before they have had a hit. */
  missedNamespacesCountedMax: 64,
  /** Namespaces that a measurement reports one by one. */
  namespacesMeasuredCountMax: 10_000,
  /** Key records per step of a scan of the namespaces, and the values that it reads concurrently. */
  namespacePageCountMax: 512,
  namespaceReadsCountMax: 16,
  /** The pause between two measurements of the namespaces for the metrics. */
  namespaceMeasureMilliseconds: 3_600_000,
  /** Longest namespace that gets its own counters. Longer ones share a counter. */
  countedNamespaceCharactersMax: 256,
  /** Longest cache key, and longest namespace. */
  cacheKeyCharactersMax: 2048,
  /** The shortest pause between two log lines about entries from Gradle that were discarded with the same error code. */
  discardLogMilliseconds: 10_000,
  /** Keys per Turborepo query. */
  keysRequestedCountMax: 10_000,
  /** Longest ByteStream resource name. */
  resourceNameCharactersMax: 4096,
  /** The smallest upload that can be resumed, how many each thread keeps open, and how long one waits. */
  resumableBlobBytesMin: 4 * mib,
  openUploadsCountMax: 128,
  openUploadIdleMilliseconds: 120_000,
  /** From this progress, an interrupted upload is offered to a caller that starts again. That costs two round trips. */
  offeredUploadBytesMin: 2 * mib,
  /** A draining replica ends an upload from another node that has sent nothing for this long. */
  drainedUploadPauseMilliseconds: 1000,
  /** After a longer pause, a resumed upload counts as interrupted again. */
  resumedUploadPauseMillisecondsMax: 10_000,
  /** Temporary space for the interrupted uploads of all threads, and its limit as a part of a cache's size. */
  idleUploadsBytesMax: 16_384 * mib,
  idleUploadsCacheFraction: 0.05,
  /** Batch size advertised to Remote Execution API clients. With framing, a response still fits `responseBytesMax`. */
  remoteBatchBytesMax: 2 * mib - 256 * kib,
  /** Largest HTTP cache value that is parsed for references to other blobs. */
  namingValueBytesMax: 4 * mib,
  /** Values in an action result in JSON that is parsed for its outputs: enough for about 20,000 files. */
  jsonResultFieldsCountMax: 262_144,
  /** A compressed blob may be twice the size of the blob, plus this many bytes. */
  compressedOverheadBytesMax: 64 * kib,
  /** Largest message decoded from a blob: a tree, a directory or an action result. */
  storedMessageBytesMax: 64 * mib,
  /** Fields in a message decoded from a blob: enough for a tree of about 350,000 files. */
  storedMessageFieldsCountMax: 2_097_152,
  /** Directories per Remote Execution API tree, and approximate bytes of them per response. */
  remoteDirectoriesCountMax: 1_000_000,
  remoteTreePageBytes: mib,
  /** Chunks per split or spliced blob: as many digests as fit in one message. */
  remoteChunksCountMax: 32_768,
  /** Largest spliced blob: `remoteChunksCountMax` chunks of the largest size that SplitBlob produces. */
  remoteSplicedBytesMax: 32_768 * 2 * mib,
  /** Blobs that one action result references, including those in its output directories. */
  remoteOutputsCountMax: 1_000_000,
  /** Objects per git-lfs batch request. */
  lfsObjectsCountMax: 1000,
  /** Concurrent metadata lookups of git-lfs objects. */
  lfsLookupsCountMax: 32,
  /** The filter of recorded git-lfs objects. With a million of them, 6 % of other hashes need an exact lookup. */
  lfsFilterBytes: 2 * mib,
  /** Remembered uploaders per git-lfs object. The oldest must upload it again. */
  lfsUploadersCountMax: 64,
  /** Locks per page of a git-lfs listing. */
  lfsLocksPageCountMax: 1000,
  /** Longest path of a git-lfs lock. */
  lfsLockPathCharactersMax: 4096,
  /** The pause between a cache's scans of all aliases is at least this multiple of a scan's duration. */
  aliasScanPauseFactorMin: 16,
} as const;
