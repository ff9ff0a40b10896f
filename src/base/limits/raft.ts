// A Raft node and its group.

const kib = 1024;
const mib = 1024 * kib;

export const raftLimits = {
  /** Data of one Raft proposal: room for the largest transaction on metadata and its envelope. */
  raftProposalBytesMax: 2 * mib,
  /** Bytes of entries in one message between Raft nodes. */
  raftMessageBytesMax: mib,
  /** Messages, and bytes of entries, on their way to one Raft node. */
  raftInflightMessagesMax: 64,
  raftInflightBytesMax: 16 * mib,
  /** Bytes of uncommitted entries, and of unapplied ones, at which a leader refuses proposals. */
  raftUncommittedBytesMax: 64 * mib,
  raftUnappliedBytesMax: 128 * mib,
  /** Bytes of entries applied in one batch. */
  raftApplyBytesMax: 4 * mib,
  /** Reads that wait until a Raft leader is confirmed; proposals and reads that wait on one node. */
  raftWaitingReadsMax: 4096,
  raftRequestsMax: 16_384,
  /** Rows of a snapshot read at once, and bytes written at once when a snapshot is loaded. */
  snapshotRowsReadCountMax: 256,
  snapshotBatchBytesMax: mib,
  /** Longest key or value in a snapshot: room for the largest transaction. */
  snapshotRowBytesMax: 4 * mib,
  /** Bytes of messages that wait to be sent to one node of a group; more are dropped. */
  raftPeerQueueBytesMax: 32 * mib,
  /** Pause before a broken connection to a node is opened again; silence after which a connection counts as broken. */
  raftReconnectMilliseconds: 100,
  raftSilenceMilliseconds: 3000,
  /** Bytes of one part of a snapshot that is sent. */
  raftSnapshotPartBytes: 256 * kib,
  /** One tick of a node's clock; fewest ticks of silence before an election; ticks between heartbeats. */
  raftTickMilliseconds: 50,
  raftElectionTicks: 20,
  raftHeartbeatTicks: 2,
  /** Ticks without a leader after which a node reports that it may miss changes: elections take fewer. */
  raftCutOffTicks: 60,
  /** A node without a leader names the voters that it has not heard for this long, which is longer than an election timeout. */
  raftSilentPeerMilliseconds: 2500,
  /** Ticks after which an unanswered proposal or read is given up, and after which a read asks the leader again. */
  raftRequestTicks: 200,
  raftReadRetryTicks: 10,
  /** Time for a call to the leader, with all attempts; the pause between two attempts. */
  raftCallMillisecondsMax: 10_000,
  raftRetryMilliseconds: 20,
  /** Pause between attempts to found or to join a group; time in which a node must answer the first message. */
  raftJoinMilliseconds: 200,
  raftHelloMillisecondsMax: 1000,
  /** How often a node without a leader looks for members at other addresses, and one that has moved reports it. */
  raftAddressMilliseconds: 500,
  /** Entries by which a node may lag when it becomes a voter. */
  raftVoterLagMax: 1000,
  /** Largest message between nodes: room for the largest entry and what accompanies it. */
  raftPeerMessageBytesMax: 8 * mib,
  /** Size of a segment of the Raft log. Space is freed by whole segments. */
  raftSegmentBytesTarget: 8 * mib,
  /** Bytes of applied entries that the Raft log keeps after a compaction, and at most while snapshots are fetched. */
  raftLogKeptBytes: 16 * mib,
  raftLogPinnedBytesMax: 256 * mib,
} as const;
