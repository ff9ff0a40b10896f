// The state of one node, and what every role does with it: send, follow, note that something must
// be written. The files that implement one role each share it. What belongs to one role lives in
// that role's own object, so that nothing of a leader can survive into its next term of office.

import { assert } from '../../base/errors.js';
import { applyConfigChange, decodeConfigChange } from './config-change.js';
import { type Configuration, isVoter } from './configuration.js';
import type { Entry, GroupState, HardState } from './entry.js';
import type { Message } from './message.js';
import { type NodeId, nobody } from './node-id.js';
import type { Progress } from './progress.js';
import { RaftLog } from './raft-log.js';
import type { RaftOptions, RaftStart } from './raft-options.js';

export interface FollowerRole {
  readonly name: 'follower';
}

/** `pre`: the candidate only asks whether it would win, before it disturbs the group with a new term. */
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
  /** Index of the last entry that may be a change of members or of the cluster version and may not have been applied. */
  pendingConfigIndex: number;
  /** The node that is to take over, and the ticks since it was asked. */
  transfer: { readonly to: NodeId; ticks: number } | undefined;
  /** Reads that wait for the next round of questions, and the round under way with the reads that it serves. */
  waitingReads: WaitingRead[];
  round: { readonly number: number; readonly index: number; readonly reads: readonly WaitingRead[] } | undefined;
  roundsBegun: number;
  /** Entries were appended or committed, and the other members have not been told. */
  hasNews: boolean;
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
  leader: NodeId = nobody;
  role: Role = { name: 'follower' };
  /** The group's state after the entry applied last. */
  group: GroupState;
  /** Ticks since this node heard from the leader; for a leader, since its last check for a quorum. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  electionTimeout = 0;
  snapshotWanted = false;
  /** A snapshot that has replaced the log in memory and has not been handed out to be written. */
  incoming: GroupState | undefined;
  messages: Message[] = [];
  /** Messages of this node to itself that may be handled, because what they promise is durable. The core steps them. */
  ownAnswers: Message[] = [];
  reads: ReadOutcome[] = [];
  /** Messages that promise something that is not durable yet, each with the number of the write it waits for. */
  readonly #withheld: { readonly sequence: number; readonly message: Message }[] = [];
  #hardStateChanged = false;
  #sequence = 0;
  #sequenceWritten = 0;
  /** The tick at which each write under way was handed out. */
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

  /** A write has been under way for an election timeout, so this node cannot promise anything. */
  get isDiskStalled(): boolean {
    const oldest = this.#writing[0];
    return oldest !== undefined && this.#tick - oldest.tick >= this.options.electionTicks;
  }

  countTick(): void {
    this.#tick++;
  }

  restartElectionTimer(): void {
    this.electionElapsed = 0;
    // One tick longer than the lease of nodes that heard from the same leader a moment later (`hasLeaderLease`).
    this.electionTimeout = this.options.electionTicks + 1 + this.#spread();
  }

  /** Used after asking for votes. An election that is not decided soon is probably split, and there is no leader to wait for. */
  restartVoteTimer(): void {
    this.electionElapsed = 0;
    this.electionTimeout = Math.ceil(this.options.electionTicks / 4) + this.#spread();
  }

  /**
   * A random delay, so that nodes do not all ask for votes at once: much longer than a round of votes, but no longer than needed.
   */
  #spread(): number {
    return this.options.random(Math.ceil(this.options.electionTicks / 2));
  }

  /** Follows `leader`, or waits for a leader if it is `nobody`. A new term clears the vote. */
  becomeFollower(term: number, leader: NodeId): void {
    assert(term >= this.term, 'a term never goes back');
    this.failReads();
    if (term !== this.term) this.setTerm(term, nobody);
    this.role = { name: 'follower' };
    this.leader = leader;
    this.restartElectionTimer();
  }

  /** Refuses the reads that this node has accepted as the leader and not answered. */
  failReads(): void {
    if (this.role.name !== 'leader') return;
    for (const read of [...(this.role.round?.reads ?? []), ...this.role.waitingReads]) this.answerRead(read, undefined);
  }

  answerRead({ from, context }: WaitingRead, index: number | undefined): void {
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

  /** Sends a message that promises nothing about this node's disk. */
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

  /** Hands out what has to be written; undefined if there is nothing. */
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

  /** All writes up to `sequence` are durable, so the messages that waited for them may go. */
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
    (message.to === this.id ? this.ownAnswers : this.messages).push(message);
  }

  /** Replaces the log by a snapshot. Nothing of the old log stays. */
  restore(snapshot: GroupState): void {
    this.log.replace(snapshot.index, snapshot.term);
    this.incoming = snapshot;
    this.#handedOut = snapshot;
    this.#applying = snapshot;
  }

  /** Hands out the next batch to apply, and the group's state after it. Undefined if there is none or one is being applied. */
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
    // Write the commit index: members that were replaced may go only when the others will know of the change after a restart.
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
