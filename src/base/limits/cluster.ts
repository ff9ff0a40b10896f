// The machines of a cluster.

export const clusterLimits = {
  /** Life of the tokens that nodes present to one another, renewed after half of it, and how many a node remembers. */
  nodeTokenSeconds: 3600,
  nodeTokensRememberedCountMax: 16_384,
  /** How long a node waits for a connection to another, and for a sign of life during a call. */
  peerConnectMilliseconds: 3000,
  peerSilenceMilliseconds: 10_000,
  /** A node that is away for longer is not waited for any more: others make the copies that it had. */
  nodeAwayMillisecondsMax: 15 * 60_000,
  /** Groups that a node is to fill next, so that it never waits for a change of the placement. */
  backfillsAssignedCountMax: 24,
  /** How long a new cluster waits for all its founders before it decides where blobs lie, and how long a node that starts waits for that. */
  bootstrapMillisecondsMax: 10_000,
  firstPlacementMillisecondsMax: 15_000,
  /** Blobs that are read at once because another node wants them verified. */
  verifyConcurrencyMax: 4,
  /** Chunks of one recovery task, tasks that wait for their turn, and tasks that are remembered. */
  recoveryChunksCountMax: 10_000,
  recoveryTasksWaitingCountMax: 16,
  recoveryTasksCountMax: 256,
  /** Pause between questions of a client how far its task is. */
  recoveryPollMilliseconds: 300,
  /** Tasks whose progress one transaction writes, and old ones that it deletes. */
  tasksPerTxnCountMax: 32,
  /** Bytes of an event that a caller sends, and ids of one question about nodes or files. */
  eventBytesMax: 65_536,
  batchGetCountMax: 1000,
  /** Pause before those who watch events are told how far these are. Far below `kvHistoryMilliseconds`. */
  eventMarkMilliseconds: { first: 60_000, most: 60_000 },
  /** Nodes tell the steward so often that they are alive; in a large cluster, only after so much time for each node. */
  heartbeatMilliseconds: 2000,
  heartbeatMillisecondsPerNode: 2,
  /** A node that has missed so many heartbeats is suspect, and then offline. */
  suspectHeartbeatsCount: 3,
  offlineHeartbeatsCount: 10,
  /** Another node becomes the steward when the present one has not renewed its row for so long. */
  coordinatorSilenceMillisecondsMax: 8000,
  /** A node that stops takes so long at most to say so. */
  leaveMillisecondsMax: 3000,
  /** What the steward has told of the nodes is told again for so long. */
  nodeReportsMilliseconds: 1000,
  /** A command waits so long until this node sees what it has changed. */
  ownChangeMillisecondsMax: 5000,
  /** A node's capacity is written anew when it has changed by more than so many hundredths of it. */
  capacityChangePercentMin: 10,
  /** Pause between checks of a command that waits for a drain. */
  drainCheckMilliseconds: 1000,
  /** Copies of a blob. */
  replicasCountMax: 9,
  /** Characters of a node's name, zone or address, and how many capabilities it may name. */
  nodeTextCharactersMax: 256,
  nodeCapabilitiesCountMax: 64,
} as const;
