// The dependencies of a Raft driver: log storage, transport and state machine. No call blocks. Each completes through a
// callback, synchronously or later, in the order that it documents. A storage or state machine error is fatal: the
// driver stops, and only a restart, which rereads the disk, recovers.

import type { CairnError } from '../../base/errors.js';
import type { GroupState } from './entry.js';
import type { Message, SnapshotOffer } from './message.js';
import type { NodeId } from './node-id.js';
import type { ApplyBatch, LogBase, ProposalRefusal, WriteBatch } from './raft-core.js';
import type { RaftOptions } from './raft-options.js';

export interface RaftStorage {
  /**
   * Makes a batch durable, atomically. Several may be in flight; they take effect and complete in call order. Entries
   * overwrite the log from their first index. A `snapshot` discards the log, which then starts after it.
   */
  write(batch: WriteBatch, done: (error?: CairnError) => void): void;
  /** Entries up to `base` will not be read again. The storage may delete them at any time, or never. */
  forget(base: LogBase): void;
}

export interface RaftTransport<Fetched> {
  /** Sends the message, or drops it if it cannot be sent. The driver does not wait. The implementation must bound its queue. */
  send(message: Message): void;
  /** Downloads the offered snapshot to this node's disk. */
  fetchSnapshot(offer: SnapshotOffer, done: (error: CairnError | undefined, fetched?: Fetched) => void): void;
  /** Drops a fetched snapshot that is not needed. */
  discardSnapshot(fetched: Fetched): void;
}

/** The driver runs one `apply` or `install` at a time, but may call `makeSnapshot` concurrently with it. */
export interface RaftStateMachine<Result, Fetched> {
  /** The index up to which the applied state, including its group state, survives a crash. */
  readonly durableIndex: number;
  /** True while `apply` retries after a failure, as on a full disk. An `apply` that is only slow does not count. */
  readonly isBlocked?: boolean;
  /**
   * Applies the `command` entries in order and stores `batch.after` atomically with them: a crash may lose the newest
   * batches, but never part of one. Gives one result per entry, of any kind. The state may become durable later.
   * `known` may be called before `done`, once the results are certain but not yet readable; the driver then responds to
   * the proposers.
   */
  apply(
    batch: ApplyBatch,
    known: (results: readonly Result[]) => void,
    done: (error: CairnError | undefined, results: readonly Result[]) => void,
  ): void;
  /** Takes a snapshot of the applied state, and keeps it for other nodes to fetch until a newer one is taken. */
  makeSnapshot(done: (error: CairnError | undefined, group?: GroupState) => void): void;
  /** Replaces the applied state with a fetched snapshot, durably and atomically. */
  install(fetched: Fetched, group: GroupState, done: (error?: CairnError) => void): void;
}

export interface RaftDriverDeps<Result, Fetched> {
  readonly options: RaftOptions;
  readonly driver: RaftDriverOptions;
  readonly storage: RaftStorage;
  readonly transport: RaftTransport<Fetched>;
  readonly stateMachine: RaftStateMachine<Result, Fetched>;
  /** Calls back once, immediately or soon. The driver batches everything that happens until then. */
  readonly soon: (callback: () => void) => void;
  /** The driver has stopped because of `error`. */
  readonly onFailed: (error: CairnError) => void;
}

export interface RaftDriverOptions {
  /** Timeout of a proposal or read. */
  readonly requestTicks: number;
  /** Ticks after which a read resends its ReadIndex request. */
  readonly readRetryTicks: number;
  /** Bytes of applied entries that compaction retains for lagging members. The log is compacted at twice this size. */
  readonly logKeptBytes: number;
  /** Most bytes of entries retained for members that are fetching a snapshot. */
  readonly logPinnedBytesMax: number;
  /** Limit on pending proposals, and separately on pending reads. */
  readonly requestsMax: number;
}

export type ProposalOutcome<Result> =
  | { readonly kind: 'applied'; readonly index: number; readonly result: Result }
  /** The proposal was never appended. `leader` is the node that may accept it, or `noNode`. */
  | { readonly kind: 'refused'; readonly reason: ProposalRefusal | 'stopped'; readonly leader: NodeId }
  /** Another leader's entry overwrote the proposal, so it will never be applied. */
  | { readonly kind: 'superseded' }
  /** The proposal may have been applied, or may still be. */
  | { readonly kind: 'unknown' };

/** `ready`: the applied state may be read now. `unavailable`: no leader could confirm it in time. */
export type ReadOutcomeKind = 'ready' | 'overloaded' | 'unavailable' | 'stopped';
