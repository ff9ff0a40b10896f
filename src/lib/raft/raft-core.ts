// The Raft state machine of one node, with no clock, disk, network or randomness of its own. The host calls `tick` at a
// fixed interval, `step` for every message, and `propose`, `readIndex` and so on for its clients. After any of these it
// calls `ready` for the pending work: messages to send, a batch to write, entries to apply, and read results. It
// reports completion with `written` and `applied`. `ready` withholds every message that depends on state that is not
// yet durable.
//
// The roles are in follower.ts, election.ts, and leader.ts with replication.ts and read-index.ts.

import { assert } from '../../base/errors.js';
import { applyConfigChange, type ConfigChange, encodeConfigChange } from './config-change.js';
import { isJoint } from './configuration.js';
import { contradicts, evidenceOf, findConflict } from './contradiction.js';
import {
  campaign,
  handleVoteRequest,
  handleVoteResponse,
  hasLeaderLease,
  refuseVote,
  tickElection,
} from './election.js';
import type { Entry, EntryKind, GroupState, HardState } from './entry.js';
import { handleAppend, handleHeartbeat, handleSnapshot, wantsSnapshot } from './follower.js';
import {
  configurationApplied,
  leaveJointWhenApplied,
  ownEntriesDurable,
  stepLeader,
  tickLeader,
  transferLeadership,
} from './leader.js';
import type { Message, SnapshotOffer } from './message.js';
import { type NodeId, noNode } from './node-id.js';
import type { ProgressState } from './progress.js';
import type { RaftOptions, RaftStart } from './raft-options.js';
import { type LeaderRole, RaftState, type ReadOutcome } from './raft-state.js';
import { requestRead } from './read-index.js';
import { appendOwn, broadcastAppend, sendAppend } from './replication.js';

/** One atomic write. Writes take effect in the order in which they were issued. */
export interface WriteBatch {
  readonly sequence: number;
  readonly hardState: HardState;
  /** These overwrite the stored log from the first one's index. */
  readonly entries: readonly Entry[];
  /** If set, the stored log is discarded and starts after this snapshot, which must be installed first. */
  readonly snapshot?: GroupState;
}

/** The entry before the first that the log holds. */
export interface LogBase {
  readonly index: number;
  readonly term: number;
}

/** Committed entries, and the group's state after them. The host stores both effects in the same atomic step. */
export interface ApplyBatch {
  readonly entries: readonly Entry[];
  readonly after: GroupState;
}

export interface Ready {
  /** May be sent now. */
  readonly messages: readonly Message[];
  readonly write: WriteBatch | undefined;
  readonly apply: ApplyBatch | undefined;
  readonly reads: readonly ReadOutcome[];
  /** A follower needs a snapshot and none is recent enough. The host must take one and call `snapshotMade`. */
  readonly snapshotWanted: boolean;
}

export type ProposalRefusal =
  | 'not_leader'
  | 'transferring'
  | 'too_large'
  | 'overloaded'
  /** The cluster version does not allow this entry yet, or a current or new member does not understand it. */
  | 'version'
  /** Another configuration or version change is still pending. */
  | 'config_pending'
  | 'config_invalid';

export type Proposed =
  | { readonly refused?: undefined; readonly index: number; readonly term: number }
  | { readonly refused: ProposalRefusal };

export interface PeerStatus {
  readonly id: NodeId;
  readonly state: ProgressState;
  readonly match: number;
  readonly next: number;
  readonly isActive: boolean;
  /** The newest entry version that the member understands; 0 until it has reported one. */
  readonly versionMax: number;
}

export interface RaftStatus {
  readonly id: NodeId;
  readonly role: 'follower' | 'candidate' | 'leader';
  readonly term: number;
  readonly vote: NodeId;
  /** `noNode` if the leader is unknown. */
  readonly leader: NodeId;
  readonly commit: number;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly stableIndex: number;
  readonly group: GroupState;
  readonly isDiskStalled: boolean;
  /** All members but this node; empty unless this node leads. */
  readonly peers: readonly PeerStatus[];
}

export class RaftCore {
  readonly #state: RaftState;

  constructor(options: RaftOptions, start: RaftStart) {
    assert(options.id > noNode, 'a node has an id');
    assert(options.electionTicks > options.heartbeatTicks, 'an election timeout is longer than a heartbeat');
    this.#state = new RaftState(options, start);
  }

  /** `isApplyBlocked`: the state machine cannot apply entries at present. */
  tick(isApplyBlocked = false): void {
    const state = this.#state;
    state.isApplyBlocked = isApplyBlocked;
    state.countTick();
    if (state.role.name === 'leader') tickLeader(state, state.role);
    else tickElection(state);
  }

  /** Takes a message from another node. The host first fetches the snapshot of an offer that `wantsSnapshot` accepts. */
  step(message: Message): void {
    const state = this.#state;
    assert(message.to === state.id, 'a message is stepped by its addressee');
    if (message.term > state.term && !this.#stepNewerTerm(message)) return;
    if (message.term < state.term) {
      this.#stepOlderTerm(message);
      return;
    }
    this.#stepThisTerm(message);
    this.#stepSelfMessages();
  }

  /** Returns true if the message still has to be handled. */
  #stepNewerTerm(message: Message): boolean {
    const state = this.#state;
    if (message.type === 'vote') {
      if (!message.transfer && hasLeaderLease(state)) return false;
      if (message.pre) {
        handleVoteRequest(state, message);
        return false;
      }
    }
    if (message.type === 'vote-response' && message.pre && message.granted) {
      // A response to this node's own pre-vote request.
      if (message.term === state.term + 1) handleVoteResponse(state, message);
      this.#stepSelfMessages();
      return false;
    }
    const isFromLeader = message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot';
    state.becomeFollower(message.term, isFromLeader ? message.from : noNode);
    return true;
  }

  /** Notifies a sender with a stale term. It may be a partitioned leader, or a candidate that would wait forever. */
  #stepOlderTerm(message: Message): void {
    const state = this.#state;
    const { from: to } = message;
    if (message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot') {
      state.sendWhenDurable(evidenceOf(state, to, state.log.lastNotAbove(state.log.commit, message.term)));
    } else if (message.type === 'vote' && message.pre) {
      refuseVote(state, to);
    }
  }

  #stepThisTerm(message: Message): void {
    const state = this.#state;
    switch (message.type) {
      case 'vote':
        handleVoteRequest(state, message);
        break;
      case 'vote-response':
        handleVoteResponse(state, message);
        break;
      case 'append':
        this.#follow(message.from);
        handleAppend(state, message);
        break;
      case 'heartbeat':
        this.#follow(message.from);
        handleHeartbeat(state, message);
        break;
      case 'snapshot':
        this.#follow(message.from);
        handleSnapshot(state, message);
        break;
      case 'timeout-now':
        if (state.role.name !== 'leader' && !state.isApplyBlocked) campaign(state, 'transfer');
        break;
      case 'read-index-response':
        state.reads.push({ context: message.context, index: message.index === 0 ? undefined : message.index });
        break;
      case 'read-index':
        if (state.role.name !== 'leader') state.respondToRead(message, undefined);
        else stepLeader(state, state.role, message);
        break;
      default:
        if (state.role.name === 'leader') stepLeader(state, state.role, message);
    }
  }

  /** Follows the sender of a message that only the leader of this term sends. */
  #follow(leader: NodeId): void {
    const state = this.#state;
    assert(state.role.name !== 'leader', `two leaders in term ${state.term}: ${state.id} and ${leader}`);
    if (state.role.name === 'candidate' || state.leader !== leader) state.becomeFollower(state.term, leader);
    else state.electionElapsed = 0;
  }

  #stepSelfMessages(): void {
    const state = this.#state;
    while (state.selfMessages.length > 0) {
      const messages = state.selfMessages;
      state.selfMessages = [];
      for (const message of messages) if (message.term === state.term) this.#stepThisTerm(message);
    }
  }

  /** Appends a command. It has succeeded once the entry applied at the returned index has the returned term. */
  propose(data: Uint8Array, version: number): Proposed {
    return this.#proposeEntry('command', version, data);
  }

  /**
   * Proposes a configuration change; only one may be pending. A change of several voters uses joint consensus, which is
   * left automatically. `versionMax` is the newest entry version that all new members understand.
   */
  proposeConfigChange(change: ConfigChange, versionMax: number): Proposed {
    const state = this.#state;
    if (state.role.name !== 'leader') return { refused: 'not_leader' };
    if (this.#isChanging(state.role)) return { refused: 'config_pending' };
    if (versionMax < state.group.clusterVersion) return { refused: 'version' };
    if (change.changes.length === 0 || applyConfigChange(state.configuration, change).refused !== undefined) {
      return { refused: 'config_invalid' };
    }
    const proposed = this.#proposeEntry('config', 0, encodeConfigChange(change));
    if (proposed.refused === undefined) state.role.pendingConfigIndex = proposed.index;
    return proposed;
  }

  /** Whether a configuration or version change is still unapplied. The next change must wait for it. */
  #isChanging(leader: LeaderRole): boolean {
    return leader.pendingConfigIndex > this.#state.log.applied || isJoint(this.#state.configuration);
  }

  /** Raises the cluster version, once every member has reported that it understands it. */
  proposeVersion(version: number): Proposed {
    const state = this.#state;
    if (state.role.name !== 'leader') return { refused: 'not_leader' };
    if (this.#isChanging(state.role)) return { refused: 'config_pending' };
    const understood = Math.min(...[...state.role.progress.values()].map(({ versionMax }) => versionMax));
    if (version > understood || version > 255) return { refused: 'version' };
    const proposed = this.#proposeEntry('version', 0, Uint8Array.of(version));
    if (proposed.refused === undefined) state.role.pendingConfigIndex = proposed.index;
    return proposed;
  }

  #proposeEntry(kind: EntryKind, version: number, data: Uint8Array): Proposed {
    const { role, log, options, group, term } = this.#state;
    const { limits } = options;
    if (role.name !== 'leader') return { refused: 'not_leader' };
    if (role.transfer !== undefined) return { refused: 'transferring' };
    if (data.length > limits.proposalBytesMax) return { refused: 'too_large' };
    if (version > group.clusterVersion) return { refused: 'version' };
    const uncommitted = log.bytesBetween(log.commit, log.lastIndex);
    const unapplied = log.bytesBetween(log.applied, log.lastIndex);
    // With nothing pending, a proposal of any allowed size is accepted.
    const bytes = uncommitted > 0 || unapplied > 0 ? data.length : 0;
    if (uncommitted + bytes > limits.uncommittedBytesMax || unapplied + bytes > limits.unappliedBytesMax) {
      return { refused: 'overloaded' };
    }
    const entry = appendOwn(this.#state, role, kind, version, data);
    return { index: entry.index, term };
  }

  /**
   * Requests the index that must be applied to serve a read that starts now. The result comes through `ready`, or never
   * if a message is lost. A `context` must never be reused, even after a restart. Returns false if no leader is known.
   */
  readIndex(context: number): boolean {
    const state = this.#state;
    if (state.role.name === 'leader') requestRead(state, state.role, state.id, context);
    else if (state.leader === noNode) return false;
    else state.send({ type: 'read-index', to: state.leader, context });
    return true;
  }

  /** Transfers leadership within an election timeout, or not at all. Returns false if the transfer cannot start. */
  transferLeadership(to: NodeId): boolean {
    return this.#state.role.name === 'leader' && transferLeadership(this.#state, this.#state.role, to);
  }

  /** Whether the message shows that the group has lost committed entries. The host must then stop, and not `step` it. */
  contradicts(message: Message): boolean {
    return contradicts(this.#state, message);
  }

  /** For a leader's message that `contradicts` this log: the response from which the leader learns that too. */
  evidenceAgainst(message: Message): Message | undefined {
    const state = this.#state;
    const index = findConflict(state, message);
    if (index === undefined) return undefined;
    return { ...evidenceOf(state, message.from, index), from: state.id, term: message.term };
  }

  /** Whether an offered snapshot is worth fetching. */
  wantsSnapshot(offer: SnapshotOffer): boolean {
    return offer.term >= this.#state.term && wantsSnapshot(this.#state, offer);
  }

  /** Reports a new snapshot. The host must keep it until there is a newer one and no member is fetching it. */
  snapshotMade(snapshot: GroupState): void {
    const { role } = this.#state;
    if (role.name !== 'leader' || snapshot.index <= (role.snapshot?.index ?? 0)) return;
    role.snapshot = snapshot;
    for (const [to, { state }] of role.progress) {
      if (to !== this.#state.id && state === 'probe') sendAppend(this.#state, role, to, true);
    }
  }

  /**
   * Compacts entries that are durable in the applied state (`durableIndex`). Retains the newest `keepBytes` of them,
   * and those needed by members fetching a snapshot unless the log would exceed `pinnedBytesMax`. Returns the new base,
   * up to which the disk may also be compacted, or undefined if nothing was dropped.
   */
  compact(durableIndex: number, keepBytes: number, pinnedBytesMax: number): LogBase | undefined {
    const { log, role } = this.#state;
    const before = log.baseIndex;
    let end = Math.min(durableIndex, log.applied, log.stable);
    const isFull = log.bytesBetween(log.baseIndex, end) > pinnedBytesMax;
    if (role.name === 'leader' && !isFull) {
      for (const { state, pendingSnapshot } of role.progress.values()) {
        if (state === 'snapshot') end = Math.min(end, pendingSnapshot);
      }
    }
    log.compact(log.indexBefore(end, keepBytes));
    return log.baseIndex === before ? undefined : { index: log.baseIndex, term: log.baseTerm };
  }

  get leader(): NodeId {
    return this.#state.leader;
  }

  get appliedIndex(): number {
    return this.#state.log.applied;
  }

  /** Bytes of applied entries in memory. */
  get appliedBytes(): number {
    const { log } = this.#state;
    return log.bytesBetween(log.baseIndex, log.applied);
  }

  /** Returns the work that has become due since the last call, if any. */
  ready(): Ready | undefined {
    const state = this.#state;
    if (state.role.name === 'leader') broadcastAppend(state, state.role);
    const write = state.issueWrite();
    const apply = state.issueApply();
    const { messages, reads, snapshotWanted } = state;
    if (!write && !apply && messages.length === 0 && reads.length === 0 && !snapshotWanted) return undefined;
    state.messages = [];
    state.reads = [];
    state.snapshotWanted = false;
    return { messages, write, apply, reads, snapshotWanted };
  }

  /** All writes up to `sequence` are durable. */
  written(sequence: number): void {
    const state = this.#state;
    state.written(sequence);
    this.#stepSelfMessages();
    if (state.role.name === 'leader') ownEntriesDurable(state, state.role);
  }

  /** Everything up to `index`, the end of a batch or of an installed snapshot, is part of the applied state. */
  applied(index: number): void {
    const state = this.#state;
    const changed = state.applied(index);
    if (changed && state.role.name === 'leader') configurationApplied(state, state.role);
    if (state.role.name === 'leader') leaveJointWhenApplied(state, state.role);
  }

  status(): RaftStatus {
    const { id, role, term, vote, leader, log, group, isDiskStalled } = this.#state;
    const peers: PeerStatus[] = [];
    if (role.name === 'leader') {
      for (const [peer, { state, match, next, recentlyActive, versionMax }] of role.progress) {
        if (peer !== id) peers.push({ id: peer, state, match, next, isActive: recentlyActive, versionMax });
      }
    }
    return {
      id,
      role: role.name,
      term,
      vote,
      leader,
      commit: log.commit,
      applied: log.applied,
      firstIndex: log.baseIndex + 1,
      lastIndex: log.lastIndex,
      stableIndex: log.stable,
      group,
      // A leader that cannot apply entries misses no change, because no other node makes any.
      isDiskStalled: isDiskStalled || (this.#state.isApplyBlocked && role.name !== 'leader'),
      peers,
    };
  }
}
