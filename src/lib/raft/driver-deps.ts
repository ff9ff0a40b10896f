// The parts that a Raft driver uses: a disk for the log, other nodes, a state machine. All calls return at once and answer
// through callbacks, before they return or in a later turn; each says in which order it answers. An error from the disk or
// the state machine is final: the driver stops, and only a restart, which reads what is really on the disk, can help.

import type { CairnError } from '../../base/errors.js';
import type { GroupState } from './entry.js';
import type { Message, SnapshotOffer } from './message.js';
import type { NodeId } from './node-id.js';
import type { ApplyBatch, LogBase, ProposalRefusal, WriteBatch } from './raft-core.js';
import type { RaftOptions } from './raft-options.js';

export interface RaftStorage {
  /**
   * Makes a batch durable: all of it, or, after a crash, none of it. Batches take effect and are answered in the order of
   * the calls; several may be under way. Entries replace those from their first index on. With a `snapshot`, the log so far
   * is void and begins after it.
   */
  write(batch: WriteBatch, done: (error?: CairnError) => void): void;
  /** Entries up to `base` will not be read again. The storage decides when to delete them, or whether. */
  forget(base: LogBase): void;
}

export interface RaftTransport<Fetched> {
  /** Sends the message, or drops it if it cannot be sent. The driver does not wait. The implementation must bound its queue. */
  send(message: Message): void;
  /** Fetches the offered snapshot from the node that offered it onto this node's disk. */
  fetchSnapshot(offer: SnapshotOffer, done: (error: CairnError | undefined, fetched?: Fetched) => void): void;
  /** Drops a fetched snapshot that is not needed. */
  discardSnapshot(fetched: Fetched): void;
}

/** The driver runs one call of `apply` or `install` at a time, and may call `makeSnapshot` beside it. */
export interface RaftStateMachine<Result, Fetched> {
  /** Everything up to this index is in the applied state and survives a crash, with the group's state that belongs to it. */
  readonly durableIndex: number;
  /**
   * Applies the entries of kind `command` in order, and stores `batch.after` in the same atomic step: a
   * crash may lose the newest batches, never part of one. There is one result for each entry, of whatever
   * kind. The state may become durable later. `known` may be called before `done`, when the results are
   * certain but cannot be read yet: the callers that proposed the commands are answered then.
   */
  apply(
    batch: ApplyBatch,
    known: (results: readonly Result[]) => void,
    done: (error: CairnError | undefined, results: readonly Result[]) => void,
  ): void;
  /** Makes a snapshot of the applied state and keeps it for other nodes to fetch until a newer one is made. */
  makeSnapshot(done: (error: CairnError | undefined, group?: GroupState) => void): void;
  /** Replaces the applied state by a fetched snapshot: durably, in one atomic step. */
  install(fetched: Fetched, group: GroupState, done: (error?: CairnError) => void): void;
}

export interface RaftDriverDeps<Result, Fetched> {
  readonly options: RaftOptions;
  readonly driver: RaftDriverOptions;
  readonly storage: RaftStorage;
  readonly transport: RaftTransport<Fetched>;
  readonly stateMachine: RaftStateMachine<Result, Fetched>;
  /** Calls back once, at once or soon. The driver handles together whatever happens until then. */
  readonly soon: (callback: () => void) => void;
  /** The driver has stopped because of `error`. */
  readonly onFailed: (error: CairnError) => void;
}

export interface RaftDriverOptions {
  /** Ticks after which a proposal or a read without an answer is given up. */
  readonly requestTicks: number;
  /** Ticks after which the question for a read is asked again, if it has no answer. */
  readonly readRetryTicks: number;
  /** Bytes of applied entries that a compaction leaves in the log for members that lag. The log is compacted at twice as many. */
  readonly logKeptBytes: number;
  /** Bytes of entries that the log keeps at most for members who are fetching a snapshot. */
  readonly logPinnedBytesMax: number;
  /** The most proposals that may wait to be applied, and the most reads that may wait. */
  readonly requestsMax: number;
}

export type ProposalOutcome<Result> =
  | { readonly kind: 'applied'; readonly index: number; readonly result: Result }
  /** The proposal was never in the log. `leader`: the node that may accept it, or `nobody`. */
  | { readonly kind: 'refused'; readonly reason: ProposalRefusal | 'stopped'; readonly leader: NodeId }
  /** Another leader's entry took the proposal's place: it has not been applied and never will be. */
  | { readonly kind: 'superseded' }
  /** The proposal may have been applied, or may still be. */
  | { readonly kind: 'unknown' };

/** `ready`: the applied state may be read now. `unavailable`: no leader could confirm it in time. */
export type ReadOutcomeKind = 'ready' | 'overloaded' | 'unavailable' | 'stopped';
