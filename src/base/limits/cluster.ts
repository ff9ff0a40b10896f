// Limits of cluster membership and coordination.

export const clusterLimits = {
  /** Lifetime of node-to-node tokens, which are renewed at half-life, and how many a node caches. */
  nodeTokenSeconds: 3600,
  nodeTokensRememberedCountMax: 16_384,
  /** Timeouts between nodes: connecting, and inactivity during a call. */
  peerConnectMilliseconds: 3000,
  peerSilenceMilliseconds: 10_000,
  /** After a node has been down this long, its replicas are rebuilt on other nodes. */
  nodeDownMillisecondsMax: 15 * 60_000,
  /** Partitions queued for backfill on one node, so that it never idles waiting for a placement update. */
  backfillsAssignedCountMax: 24,
  /** How long a new cluster's first placement waits for all initial members, and a starting node waits for it. */
  bootstrapMillisecondsMax: 10_000,
  firstPlacementMillisecondsMax: 15_000,
  /** Blobs verified concurrently at another node's request. */
  verifyConcurrencyMax: 4,
  /** Chunks per recovery task, queued tasks, and tasks kept in the history. */
  recoveryChunksCountMax: 10_000,
  recoveryTasksWaitingCountMax: 16,
  recoveryTasksCountMax: 256,
  /** How often a client polls the progress of its recovery task. */
  recoveryPollMilliseconds: 300,
  /** Recovery tasks that one transaction updates, and old ones that it deletes. */
  tasksPerTxnCountMax: 32,
  /** Largest event that a caller may send, and ids per batch lookup of nodes or files. */
  eventBytesMax: 65_536,
  batchGetCountMax: 1000,
  /** Delay before event watchers are sent their current position. Far below `kvHistoryMilliseconds`. */
  eventMarkMilliseconds: { first: 60_000, most: 60_000 },
  /** Interval of heartbeats to the coordinator. In a large cluster it grows to this much per node. */
  heartbeatMilliseconds: 2000,
  heartbeatMillisecondsPerNode: 2,
  /** Missed heartbeats after which a node is suspect, and after which it is offline. */
  suspectHeartbeatsCount: 3,
  offlineHeartbeatsCount: 10,
  /** Another node takes over when the coordinator has not renewed its row for this long. */
  coordinatorSilenceMillisecondsMax: 8000,
  /** Time that a stopping node spends announcing its shutdown. */
  leaveMillisecondsMax: 3000,
  /** How long a node caches the coordinator's report on all nodes. */
  nodeReportsMilliseconds: 1000,
  /** How long a command waits for this node to observe the command's own change. */
  ownChangeMillisecondsMax: 5000,
  /** A node republishes its capacity when it has changed by more than this percentage. */
  capacityChangePercentMin: 10,
  /** How often a command polls a drain that it waits for. */
  drainCheckMilliseconds: 1000,
  /** Largest replication factor. */
  replicasCountMax: 9,
  /** Length of a node's name, zone or address, and the number of its capabilities. */
  nodeTextCharactersMax: 256,
  nodeCapabilitiesCountMax: 64,
} as const;
