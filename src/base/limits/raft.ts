// Limits of Raft.

const kib = 1024;
const mib = 1024 * kib;

export const raftLimits = {
  /** Largest proposal: the largest metadata transaction plus framing. */
  raftProposalBytesMax: 2 * mib,
  /** Bytes of entries in one message between Raft nodes. */
  raftMessageBytesMax: mib,
  /** Append messages, and bytes of entries, in flight to one follower. */
  raftInflightMessagesMax: 64,
  raftInflightBytesMax: 16 * mib,
  /** Bytes of uncommitted entries, and of unapplied ones, at which a leader refuses proposals. */
  raftUncommittedBytesMax: 64 * mib,
  raftUnappliedBytesMax: 128 * mib,
  /** Bytes of entries applied in one batch. */
  raftApplyBytesMax: 4 * mib,
  /** Reads waiting for the leader to confirm its leadership; pending proposals and reads per node. */
  raftWaitingReadsMax: 4096,
  raftRequestsMax: 16_384,
  /** Rows per read when a snapshot is written, and bytes per write batch when one is loaded. */
  snapshotRowsReadCountMax: 256,
  snapshotBatchBytesMax: mib,
  /** Longest key or value in a snapshot: enough for the largest transaction. */
  snapshotRowBytesMax: 4 * mib,
  /** Bytes of messages queued for one peer. Further messages are dropped. */
  raftPeerQueueBytesMax: 32 * mib,
  /** Delay before reconnecting to a peer, and the inactivity after which a connection counts as broken. */
  raftReconnectMilliseconds: 100,
  raftSilenceMilliseconds: 3000,
  /** Size of the chunks in which a snapshot is sent. */
  raftSnapshotPartBytes: 256 * kib,
  /** Tick length, minimum election timeout, and heartbeat interval. */
  raftTickMilliseconds: 50,
  raftElectionTicks: 20,
  raftHeartbeatTicks: 2,
  /** Ticks without a leader after which a node reports that it may be missing changes. Longer than an election. */
  raftCutOffTicks: 60,
  /** A leaderless node reports the voters that it has not heard from for this long. Exceeds the election timeout. */
  raftSilentPeerMilliseconds: 2500,
  /** Timeout of a proposal or read, and the interval at which a read resends its ReadIndex request. */
  raftRequestTicks: 200,
  raftReadRetryTicks: 10,
  /** Timeout of a call to the leader, including retries, and the delay between attempts. */
  raftCallMillisecondsMax: 10_000,
  raftRetryMilliseconds: 20,
  /** Retry interval for bootstrapping or joining a group, and the timeout of the handshake with a peer. */
  raftJoinMilliseconds: 200,
  raftHelloMillisecondsMax: 1000,
  /** How often a leaderless node searches for members at other addresses, and a moved node announces its own. */
  raftAddressMilliseconds: 500,
  /** How long a node that has bootstrapped a group alone on an empty directory must run before no other group can stop it. */
  raftProbationMilliseconds: 3_600_000,
  /** Entries by which a learner may lag and still be promoted to voter. */
  raftVoterLagMax: 1000,
  /** Largest message between nodes: the largest entry plus framing. */
  raftPeerMessageBytesMax: 8 * mib,
  /** Size of a segment of the Raft log. Space is freed by whole segments. */
  raftSegmentBytesTarget: 8 * mib,
  /** Bytes of applied entries retained after log compaction, and the maximum while followers are fetching snapshots. */
  raftLogKeptBytes: 16 * mib,
  raftLogPinnedBytesMax: 256 * mib,
} as const;
