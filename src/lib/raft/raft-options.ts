// The options of one Raft node. It measures time only in ticks, whose length the host decides.

import { metadataLimits } from '../../base/limits/metadata.js';
import { mib } from '../../base/units.js';
import type { GroupState, HardState } from './entry.js';
import type { NodeId } from './node-id.js';
import type { LogStart } from './raft-log.js';

export interface RaftOptions {
  readonly id: NodeId;
  /** The election timeout. Each node adds a random delay of up to half of it. */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** The newest version of entries that this program understands. */
  readonly versionMax: number;
  /** Returns a random whole number from 0 to `end` − 1. The node has no other source of randomness. */
  readonly random: (end: number) => number;
  readonly limits: RaftLimits;
}

export interface RaftLimits {
  /** Largest payload of a proposal. */
  readonly proposalBytesMax: number;
  /** Bytes of entries per message. A larger entry is sent alone. */
  readonly messageBytesMax: number;
  /** Messages, and bytes of entries, in flight to one follower. */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /** A leader refuses proposals that would push its uncommitted or unapplied entries above these sizes. */
  readonly uncommittedBytesMax: number;
  readonly unappliedBytesMax: number;
  /** Bytes of entries per apply batch. */
  readonly applyBytesMax: number;
  /** Reads waiting for the leader to confirm its leadership. */
  readonly waitingReadsMax: number;
}

/** The production limits. Tests use smaller ones. */
export const raftLimits: RaftLimits = {
  // The largest metadata transaction plus framing.
  proposalBytesMax: 2 * mib,
  messageBytesMax: metadataLimits.raftMessageBytesMax,
  inflightMessagesMax: 64,
  inflightBytesMax: 16 * mib,
  uncommittedBytesMax: 64 * mib,
  unappliedBytesMax: 128 * mib,
  applyBytesMax: 4 * mib,
  waitingReadsMax: 4096,
};

/** The state a node starts from. `recoverRaft` makes it from what is on the disk. */
export interface RaftStart {
  readonly hardState: HardState;
  readonly log: LogStart;
  /** The group's state after the last applied entry. */
  readonly group: GroupState;
}
