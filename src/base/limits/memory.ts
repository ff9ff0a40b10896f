// Memory limits for request and response bodies in every protocol. All slow senders and readers share one budget.

const kib = 1024;
const mib = 1024 * kib;

export const memoryLimits = {
  defaultIndexMemoryBytes: 1024 * mib,
  /** Within a container's memory limit: the memory for each default worker, and the shares of the index, messages and streams. */
  memoryPerDefaultWorkerBytes: 512 * mib,
  indexMemoryDivisor: 4,
  messageBudgetMemoryDivisor: 8,
  messageBudgetBytesMin: 64 * mib,
  streamBudgetMemoryDivisor: 8,
  /** Above `largeWindowsBudgetBytes`, so that a few streams cannot take it all. */
  streamBudgetBytesMin: 32 * mib,
  /** Memory budget shared by all streams, in addition to each stream's minimum. */
  streamBudgetBytes: 64 * mib,
  /** The share of `streamBudgetBytes` open to any stream. The rest is reserved for readers that have proved fast. */
  unprovenBudgetBytes: 32 * mib,
  /** Size of a download's first read. Reads double as the client consumes them. */
  firstReadBytes: 64 * kib,
  /**
   * Largest read until the client has consumed `provenReaderBytes`, which is more than sockets and windows can buffer.
   * After that the limit is `readBytesMax`.
   */
  unprovenReadBytesMax: 256 * kib,
  provenReaderBytes: 16 * mib,
  /**
   * Size of the buffers that an upload passes to the store: initially, at most, and at most while other uploads run, so
   * as not to delay other calls. Each upload has two. The initial size covers `streamWindowBytes`, since data left
   * waiting elsewhere is copied once more.
   */
  uploadBatchBytesMin: 64 * kib,
  uploadBatchBytesMax: mib,
  uploadBatchBytesContendedMax: 256 * kib,
  /** Each half of V8's young generation, in every thread of a cache. */
  cacheSemiSpaceMebibytes: 8,
  /** How much a cache's heaps grow between full collections. */
  cacheHeapGrowthPercent: 60,
  /** The delay before that is set. At least that of `bin/cairn`, whose setting it replaces. */
  cacheHeapGrowthDelayMilliseconds: 1000,
  /** Shorter buffers are cheaper to leave to the garbage collector than to pool, or to free. */
  pooledBufferBytesMin: kib + 1,
  freedBufferBytesMin: 8 * kib,
  /** What the pool of each thread keeps for reuse. It frees the rest. */
  idleBuffersBytesMax: 12 * mib,
  idleBuffersCountMax: 256,
  /** The blocks in which a request's bytes wait for their consumer. */
  queueBlockBytesMax: 64 * kib,
  /** A transfer is stalled if one piece is not consumed or sent for this long. Its buffers are then freed. */
  stalledPieceMilliseconds: 1000,
  /** Received fragments kept without copying. Further ones up to `copiedRunBytesMax` are copied into larger blocks. */
  uncopiedRunsCountMax: 16,
  copiedRunBytesMax: kib,
  copiedRunsBlockBytes: 16 * kib,
} as const;
