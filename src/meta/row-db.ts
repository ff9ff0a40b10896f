// The ordered database under a metadata store. LevelDB implements it (`level-row-db.ts`); tests use one that can lose
// writes. Keys are ordered bytewise. Methods throw `storage`, `no_space`, `corrupt` or `unavailable`.

import type { RowBounds } from './rows.js';

export type Row = readonly [key: Uint8Array, value: Uint8Array];

/** Without a value, the change deletes the row if there is one. */
export interface RowChange {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/**
 * Reads rows in order from a consistent state. Calls must not overlap. The rows are right and complete only once `next`
 * has returned none, or `close` has succeeded.
 */
export interface RowCursor {
  /** At most `count` rows, and fewer if they are large, but at least one unless there are no more. */
  next(count: number): Promise<Row[]>;
  close(): Promise<void>;
}

export interface RowReader {
  /** Returns one result per key, in order. */
  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]>;
  /** With `keysOnly`, values are not read and come back empty. */
  cursor(bounds: RowBounds, options?: { readonly keysOnly?: boolean }): RowCursor;
}

/** The state as it was when the snapshot was taken. */
export interface RowSnapshot extends RowReader {
  close(): Promise<void>;
}

export interface RowDb extends RowReader {
  snapshot(): Promise<RowSnapshot>;
  /**
   * Writes the changes atomically. They are durable and visible when it resolves, and may be visible earlier. Calls
   * take effect in order. After a failure nothing has changed, and later calls may succeed.
   */
  write(changes: readonly RowChange[]): Promise<void>;
  /** Waits for calls in flight. */
  close(): Promise<void>;
}
