// The state of one node, and the operations that all roles share: sending, becoming a follower, and scheduling writes.
// Role-specific state lives in the role's own object, so that no leader state survives into a later term.

import { assert } from '../../base/errors.js';
import { applyConfigChange, decodeConfigChange } from './config-change.js';
import { type Configuration, isVoter } from './configuration.js';
import type { Entry, GroupState, HardState } from './entry.js';
import type { Message } from './message.js';
import { type NodeId, noNode } from './node-id.js';
import type { Progress } from './progress.js';
import { RaftLog } from './raft-log.js';
import type { RaftOptions, RaftStart } from './raft-options.js';

export interface FollowerRole {
  readonly name: 'follower';
}

/** With `pre`, the node is a pre-candidate: it checks that it could win before it starts a disruptive new term. */
export interface CandidateRole {
  readonly name: 'candidate';
  readonly pre: boolean;
  readonly votes: Map<NodeId, boolean>;
}

export interface WaitingRead {
  readonly from: NodeId;
  readonly context: number;
}

export interface LeaderRole {
  readonly name: 'leader';
  readonly progress: Map<NodeId, Progress>;
  /** Index of the last entry that may be an unapplied configuration or version change. */
  pendingConfigIndex: number;
  /** The target of a leadership transfer, and the ticks since it began. */
  transfer: { readonly to: NodeId; ticks: number } | undefined;
  /** The transfers that it has begun since it became unable to apply entries. */
  successorsTried: number;
  /** Reads waiting for the next ReadIndex round, and the round in flight with the reads that it serves. */
  waitingReads: WaitingRead[];
  round: { readonly number: number; readonly index: number; readonly reads: readonly WaitingRead[] } | undefined;
  roundsBegun: number;
  /** Entries were appended or committed since the last broadcast. */
  needsBroadcast: boolean;
  /** The newest snapshot that the host has made. */
  snapshot: GroupState | undefined;
}

export type Role = FollowerRole | CandidateRole | LeaderRole;

/** `index` is undefined if the read was refused, or if this node has stopped leading. */
export interface ReadOutcome {
  readonly context: number;
  readonly index: number | undefined;
}

type Unaddressed<M> = M extends Message ? Omit<M, 'from' | 'term'> & { readonly term?: number } : never;

export class RaftState {
  readonly options: RaftOptions;
  readonly log: RaftLog;
  term: number;
  vote: NodeId;
  leader: NodeId = noNode;
  role: Role = { name: 'follower' };
  /** The group's state after the last applied entry. */
  group: GroupState;
  /** Ticks since this node heard from the leader; on a leader, since the last CheckQuorum. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  electionTimeout = 0;
  snapshotWanted = false;
  isApplyBlocked = false;
  /** A snapshot that has replaced the log in memory but has not been handed to storage. */
  incoming: GroupState | undefined;
  messages: Message[] = [];
  /** Self-addressed messages whose state is durable, ready for the core to step. */
  selfMessages: Message[] = [];
  reads: ReadOutcome[] = [];
  /** Messages that depend on state that is not yet durable, each with the write that it waits for. */
  readonly #withheld: { readonly sequence: number; readonly message: Message }[] = [];
  #hardStateChanged = false;
  #sequence = 0;
  #sequenceWritten = 0;
  /** The tick at which each in-flight write was issued. */
  readonly #writing: { readonly sequence: number; readonly tick: number }[] = [];
  #tick = 0;
  /** The group's state after the batch of entries, or the snapshot, that is being applied. */
  #applying: GroupState | undefined;
  #handedOut: GroupState;

  constructor(options: RaftOptions, start: RaftStart) {
    this.options = options;
    this.log = new RaftLog(start.log);
    this.term = start.hardState.term;
    this.vote = start.hardState.vote;
    this.group = start.group;
    this.#handedOut = start.group;
    this.restartElectionTimer();
  }

  get id(): NodeId {
    return this.options.id;
  }

  get configuration(): Configuration {
    return this.group.configuration;
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.id);
  }

  /** Whether a write has been in flight for an election timeout. The node then cannot vote or acknowledge entries. */
  get isDiskStalled(): boolean {
    const oldest = this.#writing[0];
    return oldest !== undefined && this.#tick - oldest.tick >= this.options.electionTicks;
  }

  countTick(): void {
    this.#tick++;
  }

  restartElectionTimer(): void {
    this.electionElapsed = 0;
    // One tick longer than the lease of nodes that heard from the same leader slightly later (`hasLeaderLease`).
    this.electionTimeout = this.options.electionTicks + 1 + this.#jitter();
  }

  /** Used after requesting votes. An election not decided soon is probably split, with no leader to wait for. */
  restartVoteTimer(): void {
    this.electionElapsed = 0;
    this.electionTimeout = Math.ceil(this.options.electionTicks / 4) + this.#jitter();
  }

  /** Random jitter, so that nodes do not campaign simultaneously. Much longer than a round of votes. */
  #jitter(): number {
    return this.options.random(Math.ceil(this.options.electionTicks / 2));
  }

  /** Follows `leader`, or waits for one if it is `noNode`. A new term clears the vote. */
  becomeFollower(term: number, leader: NodeId): void {
    assert(term >= this.term, 'a term never goes back');
    this.failReads();
    if (term !== this.term) this.setTerm(term, noNode);
    this.role = { name: 'follower' };
    this.leader = leader;
    this.restartElectionTimer();
  }

  /** Refuses the pending reads that this node accepted as leader. */
  failReads(): void {
    if (this.role.name !== 'leader') return;
    for (const read of [...(this.role.round?.reads ?? []), ...this.role.waitingReads])
      this.respondToRead(read, undefined);
  }

  respondToRead({ from, context }: WaitingRead, index: number | undefined): void {
    if (from === this.id) this.reads.push({ context, index });
    else this.send({ type: 'read-index-response', to: from, context, index: index ?? 0 });
  }

  setTerm(term: number, vote: NodeId): void {
    this.term = term;
    this.vote = vote;
    this.#hardStateChanged = true;
  }

  setVote(vote: NodeId): void {
    this.vote = vote;
    this.#hardStateChanged = true;
  }

  /** Sends a message that does not depend on this node's durable state. */
  send(message: Unaddressed<Message>): void {
    this.#release(this.#address(message));
  }

  /** Sends the message once the node's present state is durable. */
  sendWhenDurable(message: Unaddressed<Message>): void {
    const sequence = this.#mustWrite ? this.#sequence + 1 : this.#sequence;
    if (sequence <= this.#sequenceWritten) this.send(message);
    else this.#withheld.push({ sequence, message: this.#address(message) });
  }

  #address(message: Unaddressed<Message>): Message {
    return { term: this.term, ...message, from: this.id } as Message;
  }

  get #mustWrite(): boolean {
    return this.#hardStateChanged || this.log.hasUnissued;
  }

  /** Returns the next batch to write, if any. */
  issueWrite():
    | {
        readonly sequence: number;
        readonly hardState: HardState;
        readonly entries: readonly Entry[];
        readonly snapshot?: GroupState;
      }
    | undefined {
    if (!this.#mustWrite) return undefined;
    const sequence = ++this.#sequence;
    this.#hardStateChanged = false;
    this.#writing.push({ sequence, tick: this.#tick });
    const { entries, replaces } = this.log.issue(sequence);
    const hardState = { term: this.term, vote: this.vote, commit: this.log.commit };
    if (!replaces) return { sequence, hardState, entries };
    const snapshot = this.incoming!;
    this.incoming = undefined;
    return { sequence, hardState, entries, snapshot };
  }

  /** Reports that all writes up to `sequence` are durable, and releases the messages that waited for them. */
  written(sequence: number): void {
    assert(
      sequence > this.#sequenceWritten && sequence <= this.#sequence,
      'a write is acknowledged once, after it was handed out',
    );
    this.#sequenceWritten = sequence;
    while (this.#writing.length > 0 && this.#writing[0]!.sequence <= sequence) this.#writing.shift();
    this.log.written(sequence);
    while (this.#withheld.length > 0 && this.#withheld[0]!.sequence <= sequence) {
      this.#release(this.#withheld.shift()!.message);
    }
  }

  #release(message: Message): void {
    (message.to === this.id ? this.selfMessages : this.messages).push(message);
  }

  /** Replaces the whole log with a snapshot. */
  restore(snapshot: GroupState): void {
    this.log.replace(snapshot.index, snapshot.term);
    this.incoming = snapshot;
    this.#handedOut = snapshot;
    this.#applying = snapshot;
  }

  /** Returns the next batch to apply with the group's state after it, unless there is none or one is in progress. */
  issueApply(): { readonly entries: readonly Entry[]; readonly after: GroupState } | undefined {
    if (this.#applying !== undefined) return undefined;
    const end = Math.min(this.log.commit, this.log.stable);
    if (this.#handedOut.index >= end) return undefined;
    const entries = this.log.slice(this.#handedOut.index + 1, end, this.options.limits.applyBytesMax);
    for (const entry of entries) this.#handedOut = groupAfter(this.#handedOut, entry);
    this.#applying = this.#handedOut;
    return { entries, after: this.#handedOut };
  }

  /** Everything up to `index`, the end of a batch, has been applied. Returns whether the members or the version have changed. */
  applied(index: number): boolean {
    assert(index <= this.#handedOut.index, 'only what was handed out can have been applied');
    if (index <= this.log.applied) return false;
    this.log.applied = index;
    const before = this.group;
    // A snapshot replaced the log while this batch was being applied: only the snapshot changes the group.
    if (this.#applying?.index !== index) return false;
    this.group = this.#applying;
    this.#applying = undefined;
    const changed = before.configuration !== this.group.configuration;
    // Persist the commit index: replaced members may shut down only once the others would know of the change after a
    // restart.
    if (changed) this.#hardStateChanged = true;
    return changed || before.clusterVersion !== this.group.clusterVersion;
  }
}

/** The group's state after one more entry. */
export function groupAfter(before: GroupState, { index, term, kind, data }: Entry): GroupState {
  if (kind === 'config') {
    const changed = applyConfigChange(before.configuration, decodeConfigChange(data));
    // Leaders do not propose changes that are refused, but every node must still treat such an entry alike.
    return { ...before, index, term, configuration: changed.configuration ?? before.configuration };
  }
  if (kind === 'version') return { ...before, index, term, clusterVersion: Math.max(before.clusterVersion, data[0]!) };
  return { ...before, index, term };
}
