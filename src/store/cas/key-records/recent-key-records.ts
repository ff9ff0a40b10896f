// A direct-mapped cache of recently read key records, of one fixed size. Log records are immutable, so an entry is
// valid as long as the key's row points to the same location.

import { type BlobHash, hashLength } from '../../../base/digest.js';
import { limits } from '../../../base/limits.js';
import type { LogPosition } from '../../../lib/log/record.js';

/** The size of an alias: a blob's hash and size. */
const keyRecordBytes = hashLength + 8;
const cellBytes = hashLength + keyRecordBytes;

export class RecentKeyRecords {
  /** Keys with their values, and the location of each. Untouched pages take no memory. */
  #cells: Uint8Array | undefined;
  #locations = new Uint32Array(0);

  /** Undefined unless the record at this location is cached. */
  get(key: BlobHash, { segment, offset }: LogPosition): Uint8Array | undefined {
    const cells = this.#cells;
    const cell = cellOf(key);
    if (cells === undefined || this.#locations[2 * cell] !== segment || this.#locations[2 * cell + 1] !== offset) {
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
      this.#locations = new Uint32Array(2 * limits.recentKeyRecordsCountMax);
    }
    const cell = cellOf(key);
    this.#locations[2 * cell] = segment;
    this.#locations[2 * cell + 1] = offset;
    this.#cells.set(key, cellBytes * cell);
    this.#cells.set(bytes, cellBytes * cell + hashLength);
  }
}

function cellOf(key: BlobHash): number {
  return (key[0]! | (key[1]! << 8) | (key[2]! << 16)) % limits.recentKeyRecordsCountMax;
}
