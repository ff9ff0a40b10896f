// Copies of blobs on several nodes.

export const replicationLimits = {
  /** How long a node that did not answer is left alone; the pause doubles. What others store meanwhile it has to fetch when it is back. */
  nodeRestMilliseconds: { first: 250, most: 2000 },
  /** How long the other copies of a stream wait for one that takes no more bytes. */
  copyStallMillisecondsMax: 3000,
  /** How long an answer waits for the last copies after a majority is durable. */
  replicaTimeoutMilliseconds: { least: 200, most: 5000 },
  /** How long a node waits to hear of a placement that others know already. */
  placementLagMilliseconds: 1000,
  /**
   * Blobs of a group that nodes compare at once, and copies that a node makes at once, of all groups together. Small blobs up to so many
   * bytes count as one.
   */
  comparisonWindowCountMax: 1000,
  copiesConcurrencyMax: 8,
  copiedTogetherBytesMax: 1024 * 1024,
  /** With less free space than this beyond the announced size, a node has another one take in a stream that has no digest. */
  takeInFreeBytesMin: 64 * 1024 * 1024,
  /** Bytes in a message of a blob that a node with a full disk passes on: half of what any RPC accepts. */
  takenBlobPieceBytesMax: 128 * 1024,
  /** Notes that one node sends another at once: together they fit into a message, however long they are. */
  keyRecordsMoveBatchCountMax: 128,
  /** Groups that a node fills or leaves at once; the pause after one of them has failed; and that of all, when the disk is full. */
  partitionMovesConcurrencyMax: 8,
  moveRetryMilliseconds: { first: 500, most: 5000 },
  freeSpaceRetryMilliseconds: { first: 2000, most: 30_000 },
  /** How soon a throttled move notices another rate. */
  rateLimiterCheckMilliseconds: 1000,
  /** Pause between checks whether the store has damaged copies, and before a node tries again those that no replica could repair. */
  damageCheckMilliseconds: 1000,
  damageRetryMilliseconds: { first: 5000, most: 600_000 },
  /** Pauses between changes of the placement, and between looks whether one is due. */
  placementStepMilliseconds: 50,
  placementCheckMilliseconds: 1000,
  /** Reports of nodes that go into one change of the placement, and groups that nodes begin to join by it. */
  moveReportsPerChangeCountMax: 30,
  joinsPerChangeCountMax: 24,
  /** Lost groups that one change of the placement gives up. */
  lossesPerChangeCountMax: 3,
  /** A node compares each of its groups with the others' about as often, and looks at one at least in so much time. */
  antiEntropyMilliseconds: 7 * 24 * 3600 * 1000,
  antiEntropyPauseMillisecondsMax: 3600 * 1000,
  /**
   * Tombstones of each kind that each of the 256 shards keeps, and how many of explicit deletes while a node is stale in the shard's
   * partition. Multiples of 4.
   */
  tombstonesPerShardCount: { usually: 1024, whileStale: 16_384 },
  tombstoneReadsConcurrencyMax: 64,
  /** Pause between increments of a store's generation while the store changes, and how long a node that stops tries the last one. */
  generationMilliseconds: 1000,
  generationCloseMillisecondsMax: 1000,
  /** Pause between looks for blobs that a node has from before it joined, and that belong to others. */
  strayScanMilliseconds: 60_000,
  /**
   * Sweeps whose parts a node hides at once, and how long it does when it does not hear of their end. Who would rely on such a part
   * waits for so long, and then takes it for missing.
   */
  pendingDeletesCountMax: 64,
  pendingDeleteMilliseconds: 60_000,
  pendingDeleteWaitMilliseconds: 2000,
  /** Clients at once that hold parts with all nodes: each takes up a call to every other node, of which a connection has few. */
  holdsSharedCountMax: 64,
  /** How long a client that begins to hold parts waits until all nodes know. */
  holdSharedMillisecondsMax: 1000,
  /** How often the nodes of a cache tell each other which blobs were read, and how many at a time. */
  readReportMilliseconds: 10_000,
  readReportCountMax: 16_384,
  /** A read counts as slow after so many times what is usual, within these bounds. */
  hedgeMilliseconds: { factor: 4, least: 20, most: 1000 },
  /** Second reads of what is slow: at most these at once, and then one for so many reads. */
  hedgesCountMax: 10,
  readsPerHedge: 20,
} as const;
