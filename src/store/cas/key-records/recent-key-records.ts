// Short notes that were read lately, in a table of fixed size. A record never changes, so what was read of it is right for as
// long as the note's row points to it. A note takes the place of whichever other had its cell.

import { type BlobHash, hashLength } from '../../../base/digest.js';
import { limits } from '../../../base/limits.js';
import type { LogPosition } from '../../../lib/log/record.js';

/** Of a second name: the hash and the size of a blob. */
const keyRecordBytes = hashLength + 8;
const cellBytes = hashLength + keyRecordBytes;

export class RecentNotes {
  /** Keys and notes, and the segment and the offset of each. Pages that nothing was written to take no memory. */
  #cells: Uint8Array | undefined;
  #places = new Uint32Array(0);

  /** Undefined unless the record at this place was remembered. */
  get(key: BlobHash, { segment, offset }: LogPosition): Uint8Array | undefined {
    const cells = this.#cells;
    const cell = cellOf(key);
    if (cells === undefined || this.#places[2 * cell] !== segment || this.#places[2 * cell + 1] !== offset) {
      return undefined;
    }
    const at = cellBytes * cell;
    for (let i = 0; i < hashLength; i++) if (cells[at + i] !== key[i]) return undefined;
    return cells.slice(at + hashLength, at + cellBytes);
  }

  set(key: BlobHash, { segment, offset }: LogPosition, bytes: Uint8Array): void {
    if (bytes.length !== keyRecordBytes) return;
    if (this.#cells === undefined) {
      this.#cells = new Uint8Array(limits.recentKeyRecordsCountMax * cellBytes);
      this.#places = new Uint32Array(2 * limits.recentKeyRecordsCountMax);
    }
    const cell = cellOf(key);
    this.#places[2 * cell] = segment;
    this.#places[2 * cell + 1] = offset;
    this.#cells.set(key, cellBytes * cell);
    this.#cells.set(bytes, cellBytes * cell + hashLength);
  }
}

function cellOf(key: BlobHash): number {
  return (key[0]! | (key[1]! << 8) | (key[2]! << 16)) % limits.recentKeyRecordsCountMax;
}
