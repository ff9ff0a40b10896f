// The options of one node. Ticks are the only time it knows; the host decides how long a tick is.

import { limits } from '../../base/limits.js';
import type { GroupState, HardState } from './entry.js';
import type { NodeId } from './node-id.js';
import type { LogStart } from './raft-log.js';

export interface RaftOptions {
  readonly id: NodeId;
  /** How long the leader may be silent before an election begins. Each node adds up to half as many ticks at random. */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** The newest version of entries that this program understands. */
  readonly versionMax: number;
  /** Returns a random whole number from 0 to `end` − 1. The node has no other source of randomness. */
  readonly random: (end: number) => number;
  readonly limits: RaftLimits;
}

export interface RaftLimits {
  /** Largest data of one proposal. */
  readonly proposalBytesMax: number;
  /** Bytes of entries in one message; a larger entry travels alone. */
  readonly messageBytesMax: number;
  /** Messages, and bytes of entries, on their way to one member. */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** A leader refuses proposals that would take the entries not yet committed, or not yet applied, above these bytes. */
  readonly uncommittedBytesMax: number;
  readonly unappliedBytesMax: number;
  /** Bytes of entries handed out at once to be applied. */
  readonly applyBytesMax: number;
  /** Reads that wait for the leader to be confirmed. */
  readonly waitingReadsMax: number;
}

/** The limits of the product; tests use smaller ones. */
export const raftLimits: RaftLimits = {
  proposalBytesMax: limits.raftProposalBytesMax,
  messageBytesMax: limits.raftMessageBytesMax,
  inflightMessagesMax: limits.raftInflightMessagesMax,
  inflightBytesMax: limits.raftInflightBytesMax,
  uncommittedBytesMax: limits.raftUncommittedBytesMax,
  unappliedBytesMax: limits.raftUnappliedBytesMax,
  applyBytesMax: limits.raftApplyBytesMax,
  waitingReadsMax: limits.raftWaitingReadsMax,
};

/** The state a node starts from. `recoverRaft` makes it from what is on the disk. */
export interface RaftStart {
  readonly hardState: HardState;
  readonly log: LogStart;
  /** The group's state after the entry applied last. */
  readonly group: GroupState;
}
