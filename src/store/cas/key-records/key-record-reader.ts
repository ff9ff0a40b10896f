// Reads notes, in any thread. A note lies in the log as a small blob does, so it is opened like one.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BlobHash } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { type BlobPlaces, isSameRow, openBlob, readBlobNow } from '../files/open-blob.js';
import type { BlobRow } from '../rows/blob-table.js';
import type { RecentNotes } from './recent-key-records.js';

export class NoteReader {
  /** `places` finds the rows of notes. Where `recent` is given, notes in it are not read again. */
  constructor(
    private readonly places: BlobPlaces,
    private readonly recent?: RecentNotes,
  ) {}

  /** As `KeyRecordStore.read`. */
  async read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    const keyRecords: (Uint8Array | undefined)[] = [];
    for (const [index, key] of keys.entries()) {
      // What the system has in its memory is read without a turn of the event loop.
      if (index > 0 && index % limits.keyRecordsPerTurnCountMax === 0) await nextTurn();
      // Most need no promise, which would cost more than they do.
      const note = this.#readOne(key);
      keyRecords.push(note instanceof Promise ? await note : note);
    }
    return keyRecords;
  }

  #readOne(key: BlobHash): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    const row = this.places.find(key);
    return row instanceof Promise ? row.then((found) => this.#readAt(key, found)) : this.#readAt(key, row);
  }

  #readAt(key: BlobHash, row: BlobRow | undefined): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    if (row?.note !== true || row.damaged) return undefined;
    return this.recent?.get(key, row) ?? this.#readNow(key, row) ?? this.#readRecord(key, row);
  }

  /** Undefined where that would take more than a moment. */
  #readNow(key: BlobHash, row: BlobRow): Uint8Array | undefined {
    const bytes = new Uint8Array(row.size);
    if (readBlobNow(this.places, key, () => row, bytes) !== row.size) return undefined;
    this.recent?.set(key, row, bytes);
    return bytes;
  }

  async #readRecord(key: BlobHash, row: BlobRow): Promise<Uint8Array | undefined> {
    try {
      const handle = await openBlob(this.places, key);
      if (handle === undefined) return undefined;
      try {
        const bytes = await handle.read({ start: 0, end: handle.digest.size });
        const current = this.places.find(key);
        // Meanwhile the note may have been replaced.
        if (!(current instanceof Promise) && isSameRow(current, row)) this.recent?.set(key, row, bytes);
        return bytes;
      } finally {
        await handle.close();
      }
    } catch (error) {
      // Whoever has opened the record has set it aside.
      if (errorCode(error) !== 'corrupt') throw error;
      return undefined;
    }
  }
}
