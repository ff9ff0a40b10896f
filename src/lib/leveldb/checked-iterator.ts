// A LevelDB iterator that reports the rows that it has skipped. LevelDB passes over a table or block that it cannot read,
// and only records the error. The rows that follow may then have gaps, or include values that the skipped table had
// replaced or deleted. The binding reads that record only when an iterator stops, which a caller with a full page
// never makes it do.

import { isError } from '../../base/errors.js';
import type { LevelRows } from './level-recovery.js';

export type LevelRow = [key: Uint8Array, value: Uint8Array];
export type LevelSnapshot = ReturnType<LevelRows['snapshot']>;

export interface LevelRange {
  readonly gt?: Uint8Array;
  readonly gte?: Uint8Array;
  readonly lt?: Uint8Array;
  /** True by default. If false, all values are empty and are not read. */
  readonly values?: boolean;
}

export interface CheckedIterator {
  /** At most `count` rows; none only at the end. */
  next(count: number): Promise<LevelRow[]>;
  /** Always closes the iterator. Throws LevelDB's error if the rows so far may be incomplete. */
  close(): Promise<void>;
}

const noBytes = new Uint8Array(0);

export function openCheckedIterator(
  db: LevelRows,
  range: LevelRange,
  snapshot: LevelSnapshot | undefined,
): CheckedIterator {
  const { signal } = new AbortController();
  const iterator = db.iterator<Uint8Array, Uint8Array>({ snapshot, signal, ...range });
  let hasUncheckedRows = false;
  return {
    async next(count) {
      hasUncheckedRows = false;
      const rows = await iterator.nextv(count);
      hasUncheckedRows = rows.length > 0;
      return range.values === false ? rows.map(([key]): LevelRow => [key, noBytes]) : rows;
    },
    async close() {
      try {
        if (!hasUncheckedRows) return;
        // The event stops the native iterator, and the next read then reports its error without reading a row. A real
        // abort would make the JavaScript layer refuse that read. A seek past the range would block this thread.
        signal.dispatchEvent(new Event('abort'));
        await iterator.nextv(1);
      } catch (error) {
        if (!(isError(error) && error.name === 'AbortError')) throw error;
      } finally {
        await iterator.close();
      }
    },
  };
}
