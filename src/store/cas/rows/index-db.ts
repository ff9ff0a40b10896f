// The persistent index from hash to row. It is derived from the log, so losing it or its last batches costs a replay
// but never a blob. It stores the log position that it has reached, from which recovery replays.

import type { BlobHash } from '../../../base/digest.js';
import type { LogPosition } from '../../../lib/log/record.js';
import type { BlobRow } from './blob-table.js';
import type { SegmentUsage } from './segment-usage.js';

export interface IndexEntry {
  readonly hash: BlobHash;
  readonly row: BlobRow;
}

/** Puts a row; without one, deletes the hash's row if there is any. */
export interface IndexChange {
  readonly hash: BlobHash;
  readonly row: BlobRow | undefined;
}

/** Methods fail with `corrupt` if the index cannot be trusted. The caller then deletes and rebuilds it. */
export interface IndexDb {
  /** The log position of the last batch; undefined if that had none, or nothing was ever applied. */
  position(): Promise<LogPosition | undefined>;
  /**
   * Applies the changes atomically and durably; for a repeated hash the last one wins. Calls must not overlap.
   * `position` states that the index now reflects the log up to there.
   */
  apply(changes: readonly IndexChange[], position: LogPosition | undefined): Promise<void>;
  /** The totals over all rows. The caller may modify the result. */
  usage(): Promise<SegmentUsage>;
  /** One result per hash, in order, as of some time during the call. */
  rows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]>;
  /** Reads a row synchronously, blocking the event loop. */
  rowNow(hash: BlobHash): BlobRow | undefined;
  /** Every row as of the call, in batches, ascending by hash. Fails with `corrupt`, at the latest at the end, if rows were lost. */
  entries(): AsyncIterable<readonly IndexEntry[]>;
  /** Up to `limit` rows with a hash greater than `after`, ascending by hash; fewer mean the end. */
  list(after: BlobHash | undefined, limit: number): Promise<IndexEntry[]>;
  /** Waits for calls in flight. Later ones fail with `unavailable`. */
  close(): Promise<void>;
}

/** Opens or destroys the index at one location. */
export interface IndexHome {
  /** Creates the index if needed. Throws `corrupt` if it is unusable. `makeSpace` is called on a full disk. */
  open(makeSpace?: () => Promise<void>): Promise<IndexDb>;
  /** The index must be closed. Succeeds if there is none. */
  destroy(): Promise<void>;
}
