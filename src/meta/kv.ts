// The metadata interface: a small, ordered, transactional key-value store with revisions, modeled on etcd. Four
// engines implement it (LevelDB, Cairn's Raft group, etcd and PostgreSQL), and pass one conformance suite. Guarantees:
//   - Transactions are atomic, totally ordered, and durable once acknowledged.
//   - A transaction that changes something takes the next revision. One that only reads, or deletes absent keys, takes
//     none. Revisions are never reused, even after a crash.
//   - Reads are linearizable unless they set `stale`.
//   - All methods may be called concurrently. Arrays passed in must not change until the call completes.
// Any method may throw `invalid_argument` or `too_large` for the limits in `check-txn.ts`, with nothing changed;
// `unavailable` or `timeout`, after which a transaction may or may not have committed; and `storage` or `no_space` if
// the disk fails.

/** A key and its value, as of the revision that was read. */
export interface KeyValue {
  /** 1 to `kvKeyBytesMax` bytes; ordered byte by byte. */
  readonly key: Uint8Array;
  /** Empty in a `keysOnly` read. */
  readonly value: Uint8Array;
  /** Revision of the put that created the key, or re-created it after a delete. */
  readonly createRevision: number;
  /** Revision of the last put. */
  readonly revision: number;
  /** Number of puts since the key was created, starting at 1. */
  readonly version: number;
}

/** The keys in [start, end), where an empty bound is open. Without `end`, only `start`. See `prefixRange`. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end?: Uint8Array | undefined;
}

export interface ReadOptions {
  /** Reads the node's local state, which may miss acknowledged writes. Cheaper in a cluster. */
  readonly stale?: boolean | undefined;
  /** Reads the state as of this revision. Throws `out_of_range` if it is compacted or in the future. */
  readonly revision?: number | undefined;
}

export interface PageOptions {
  /** At most this many keys: 1 to `kvPageCountMax`, which is also the default. */
  readonly limit?: number | undefined;
  /** Only keys greater than this one: the last key of the previous page. */
  readonly after?: Uint8Array | undefined;
  /** Leave values empty. */
  readonly keysOnly?: boolean | undefined;
}

export type RangeOptions = ReadOptions & PageOptions;

/** Keys in order. A page ends early once its keys and values have reached `kvPageBytesMax`. */
export interface Page {
  readonly items: readonly KeyValue[];
  /** Whether the range has more keys. A short page does not imply the end. */
  readonly more: boolean;
}

export interface RangePage extends Page {
  /** The revision that was read. Read later pages at it for consistency; a watch from the next one misses nothing. */
  readonly revision: number;
}

export type Comparison = '=' | '!=' | '<' | '>';

/**
 * One condition for `success`. An absent key has version, revision and createRevision
 * 0, and no comparison of its value holds. Values compare byte by byte.
 */
export type Compare =
  | { readonly key: Uint8Array; readonly target: 'value'; readonly is: Comparison; readonly value: Uint8Array }
  | {
      readonly key: Uint8Array;
      readonly target: 'version' | 'revision' | 'createRevision';
      readonly is: Comparison;
      readonly value: number;
    };

/**
 * A transaction's reads see the state before all of its writes, regardless of their position. Puts and deletes must not
 * overlap. One delete may remove up to `kvDeletedCountMax` keys.
 */
export type Operation =
  | { readonly kind: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: 'delete'; readonly range: KeyRange }
  | ({ readonly kind: 'range'; readonly range: KeyRange } & PageOptions);

export type OperationResult =
  | { readonly kind: 'put' }
  | { readonly kind: 'delete'; readonly deleted: number }
  | ({ readonly kind: 'range' } & Page);

/**
 * Runs `success` if all `compares` hold, and `failure` otherwise. Each list has at most `kvOperationsCountMax` items,
 * and their total size, as counted by `check-txn.ts`, is at most `kvTxnBytesMax`.
 */
export interface Txn {
  readonly compares?: readonly Compare[] | undefined;
  readonly success: readonly Operation[];
  readonly failure?: readonly Operation[] | undefined;
}

export interface TxnResult {
  /** All compares held. */
  readonly succeeded: boolean;
  /** The revision the transaction took; if it changed nothing, the one whose state it saw. */
  readonly revision: number;
  /** One for each operation of the branch that was taken, in order. */
  readonly results: readonly OperationResult[];
}

export type KvEvent =
  | { readonly kind: 'put'; readonly item: KeyValue }
  | { readonly kind: 'delete'; readonly key: Uint8Array; readonly revision: number };

/** All changes of one transaction within a watched range, in key order. Empty only as a progress notification. */
export interface WatchBatch {
  readonly revision: number;
  readonly events: readonly KvEvent[];
}

export interface WatchOptions {
  /** The first revision to report, at least 1. May be in the past or the future. */
  readonly from: number;
  /** Ends the watch with `canceled`. */
  readonly signal?: AbortSignal | undefined;
  /**
   * For callers that treat silence as "nothing has changed". The watch fails with `unavailable` as soon as it might be
   * missing changes, instead of waiting to resume. The caller must then reload what it derived from the watch.
   */
  readonly endsWhenCutOff?: boolean | undefined;
  /**
   * Requests progress notifications: occasional batches without events, up to whose revision the watch is complete.
   * Resuming from the last change of a quiet range may hit compacted history; resuming from the last progress does not.
   */
  readonly tellsProgress?: boolean | undefined;
}

export type NodeRole = 'leader' | 'follower' | 'candidate' | 'learner';

export interface PeerStatus {
  readonly nodeId: string;
  /** Where other members reach this one; empty if that is not known. */
  readonly address: string;
  /** Index of the next log entry to send it. */
  readonly nextIndex: number;
  /** Index of the last entry it is known to have. */
  readonly matchIndex: number;
}

export interface KvStatus {
  readonly engine: 'level' | 'raft' | 'etcd' | 'postgres';
  /** The responding node; for etcd, the member that was queried; for PostgreSQL, its address. */
  readonly nodeId: string;
  readonly role: NodeRole;
  readonly term: number;
  /** Undefined while there is no leader. */
  readonly leaderId: string | undefined;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The last revision that the responding node has applied. */
  readonly revision: number;
  /** The other members as the leader sees them. Empty while there is no leader. */
  readonly peers: readonly PeerStatus[];
}

export interface KvStore {
  get(key: Uint8Array, options?: ReadOptions): Promise<KeyValue | undefined>;
  range(range: KeyRange, options?: RangeOptions): Promise<RangePage>;
  /** Counts the keys by scanning them all, without values. */
  count(range: KeyRange, options?: ReadOptions): Promise<number>;
  txn(txn: Txn): Promise<TxnResult>;
  /**
   * Yields every change in the range from revision `from`, in order and without gaps. Ending the iteration frees all
   * resources. Throws `out_of_range` if the history is compacted; the caller should then reread the range, and watch
   * from the revision after that read.
   */
  watch(range: KeyRange, options: WatchOptions): AsyncIterable<WatchBatch>;
  /**
   * Discards values overwritten or deleted up to this revision. Reads at it or later still work; earlier reads, and
   * watches from it or earlier, fail. Idempotent. Throws `out_of_range` for a future revision. Space is freed in the
   * background.
   */
  compact(revision: number): Promise<void>;
  status(): Promise<KvStatus>;
  /** Waits for transactions in flight. Watches and later calls fail with `unavailable`. */
  close(): Promise<void>;
}
