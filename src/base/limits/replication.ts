// Limits of blob replication.

export const replicationLimits = {
  /** Backoff before an unresponsive node is tried again. It must later backfill the writes that it missed. */
  nodeBackoffMilliseconds: { first: 250, most: 2000 },
  /** How long a streamed write waits for one stalled replica before the others continue without it. */
  replicaStallMillisecondsMax: 3000,
  /** Once a quorum is durable, a write waits as long again for the remaining replicas, within these bounds. */
  replicaTimeoutMilliseconds: { least: 200, most: 5000 },
  /** How long a node waits to receive a placement that other nodes already have. */
  placementLagMilliseconds: 1000,
  /**
   * Blobs of a partition compared per step, and concurrent copies per node across all partitions. Small blobs are
   * batched into one copy of up to `copyBatchBytesMax`.
   */
  comparisonWindowCountMax: 1000,
  copiesConcurrencyMax: 8,
  copyBatchBytesMax: 1024 * 1024,
  /** A node forwards an upload without a digest to another node if storing it would leave less free space than this. */
  spoolFreeBytesMin: 64 * 1024 * 1024,
  /** Payload per message when a full node forwards a blob: half of what every RPC accepts. */
  forwardedBlobPieceBytesMax: 128 * 1024,
  /** Key records per message between nodes. They fit even at their maximum length. */
  keyRecordsMoveBatchCountMax: 128,
  /** Concurrent backfills and hand-offs per node; backoff after one fails; backoff of all while the disk is full. */
  partitionMovesConcurrencyMax: 8,
  moveRetryMilliseconds: { first: 500, most: 5000 },
  freeSpaceRetryMilliseconds: { first: 2000, most: 30_000 },
  /** How quickly a throttled move picks up a changed rate limit. */
  rateLimiterCheckMilliseconds: 1000,
  /** How often a node checks for damaged replicas, and the backoff for those that no other replica could repair. */
  damageCheckMilliseconds: 1000,
  damageRetryMilliseconds: { first: 5000, most: 600_000 },
  /** Pause between placement updates, and the interval of the check whether one is due. */
  placementStepMilliseconds: 50,
  placementCheckMilliseconds: 1000,
  /** Move reports applied per placement update, and partition moves started by one. */
  moveReportsPerChangeCountMax: 30,
  joinsPerChangeCountMax: 24,
  /** Lost partitions abandoned per placement update. */
  lossesPerChangeCountMax: 3,
  /** Anti-entropy: the period in which a node compares all its partitions, and the longest pause between two. */
  antiEntropyMilliseconds: 7 * 24 * 3600 * 1000,
  antiEntropyPauseMillisecondsMax: 3600 * 1000,
  /**
   * Tombstones of each kind that each of the 256 shards keeps, and how many of explicit deletes while a node is stale in the shard's
   * partition. Multiples of 4.
   */
  tombstonesPerShardCount: { usually: 1024, whileStale: 16_384 },
  tombstoneReadsConcurrencyMax: 64,
  /** How often a changing store increments its generation, and the timeout of the last increment at shutdown. */
  generationMilliseconds: 1000,
  generationCloseMillisecondsMax: 1000,
  /** Interval of the scan for stray blobs: those that a node stored before it joined and that belong on other nodes. */
  strayScanMilliseconds: 60_000,
  /**
   * Two-phase deletes that a node may have prepared concurrently, and how long it hides their blobs if no commit or
   * abort arrives. A request that relies on such a blob waits for the third limit, then treats it as missing.
   */
  pendingDeletesCountMax: 64,
  pendingDeleteMilliseconds: 60_000,
  pendingDeleteWaitMilliseconds: 2000,
  /** Concurrent cluster-wide holds. Each keeps a call open to every other node, and those calls are limited. */
  holdsSharedCountMax: 64,
  /** How long a new hold waits for all nodes to acknowledge it. */
  holdSharedMillisecondsMax: 1000,
  /** How often the nodes of a cache report reads to each other for LRU eviction, and blobs per report. */
  readReportMilliseconds: 10_000,
  readReportCountMax: 16_384,
  /** A read is hedged once it takes `factor` times the usual latency, within these bounds. */
  hedgeMilliseconds: { factor: 4, least: 20, most: 1000 },
  /** Token bucket for hedged reads: its capacity, and the number of reads that earn one token. */
  hedgesCountMax: 10,
  readsPerHedge: 20,
} as const;
