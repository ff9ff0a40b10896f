// An in-memory row database, for in-memory servers and tests. Snapshots are copy-on-write.

import { CairnError } from '../../../src/base/errors.js';
import { compareKeys } from '../../../src/meta/keys.js';
import type { Row, RowChange, RowCursor, RowDb, RowReader, RowSnapshot } from '../../../src/meta/row-db.js';
import type { RowBounds } from '../../../src/meta/rows.js';

const noBytes = new Uint8Array(0);

export class MemoryRowDb implements RowDb {
  /** Sorted by key. Every write replaces the array, so readers of the old one are unaffected. */
  #rows: readonly Row[] = [];
  #isClosed = false;

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#reader(() => this.#rows).getMany(keys);
  }

  cursor(bounds: RowBounds, options?: { readonly keysOnly?: boolean }): RowCursor {
    return this.#reader(() => this.#rows).cursor(bounds, options);
  }

  async snapshot(): Promise<RowSnapshot> {
    const rows = this.#rows;
    return { ...this.#reader(() => rows), close: async () => {} };
  }

  async write(changes: readonly RowChange[]): Promise<void> {
    this.#refuseWhenClosed();
    const rows = [...this.#rows];
    for (const { key, value } of changes) {
      const at = indexOf(rows, key);
      const exists = rows[at] !== undefined && compareKeys(rows[at][0], key) === 0;
      rows.splice(at, exists ? 1 : 0, ...(value === undefined ? [] : [[key, value] as const]));
    }
    this.#rows = rows;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
  }

  #reader(rowsNow: () => readonly Row[]): RowReader {
    return {
      getMany: async (keys) => {
        this.#refuseWhenClosed();
        const rows = rowsNow();
        return keys.map((key) => {
          const row = rows[indexOf(rows, key)];
          return row !== undefined && compareKeys(row[0], key) === 0 ? row[1] : undefined;
        });
      },
      cursor: ({ gte, lt }, { keysOnly = false } = {}) => {
        const rows = rowsNow();
        let next = indexOf(rows, gte);
        const end = indexOf(rows, lt);
        return {
          next: async (count) => {
            this.#refuseWhenClosed();
            const found = rows.slice(next, Math.min(end, next + count));
            next += found.length;
            return keysOnly ? found.map(([key]) => [key, noBytes] as const) : found;
          },
          close: async () => {},
        };
      },
    };
  }

  #refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the metadata store is closed');
  }
}

/** Index of the first row whose key is not less than `key`. */
function indexOf(rows: readonly Row[], key: Uint8Array): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareKeys(rows[middle]![0], key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
