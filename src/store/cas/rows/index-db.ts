// The persistent index hash → row, which follows the log. It can be derived from the log:
// losing it, or any number of its last batches, costs a replay and never a blob. It knows
// the log position that it has reached, from which the next opening replays the log.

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

/** Methods fail with `corrupt` when the index cannot be trusted: the caller deletes it and builds it anew. */
export interface IndexDb {
  /** The log position of the last batch; undefined if that had none, or nothing was ever applied. */
  position(): Promise<LogPosition | undefined>;
  /**
   * Applies all changes durably, or none. If a hash occurs twice, its later change counts. Calls
   * must not overlap. `position` says that the index now has everything that the log says before it.
   */
  apply(changes: readonly IndexChange[], position: LogPosition | undefined): Promise<void>;
  /** The sums over all rows. The caller may change the returned object. */
  usage(): Promise<SegmentUsage>;
  /** One answer for each hash, in order, as of some moment during the call. */
  rows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]>;
  /** Returns the row at once. Blocks the event loop while the disk is read. */
  rowNow(hash: BlobHash): BlobRow | undefined;
  /** Every row as of the call, in batches, ascending by hash. Fails with `corrupt`, at the latest at the end, if rows were lost. */
  entries(): AsyncIterable<readonly IndexEntry[]>;
  /** Up to `limit` rows with a hash greater than `after`, ascending by hash; fewer mean the end. */
  list(after: BlobHash | undefined, limit: number): Promise<IndexEntry[]>;
  /** Waits for calls under way; later ones fail with `unavailable`. */
  close(): Promise<void>;
}

/** Where an index lives; it can be thrown away and made anew. */
export interface IndexHome {
  /**
   * Creates the index if there is none. Throws `corrupt` if what is there cannot be
   * used. `makeSpace` is called when the disk is full, and frees space if it can.
   */
  open(makeSpace?: () => Promise<void>): Promise<IndexDb>;
  /** It must not be open. Absent is no error. */
  destroy(): Promise<void>;
}
