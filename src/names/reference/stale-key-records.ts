// Finds notes whose blobs are gone, as they are after a cache has evicted them. All notes are looked at when many blobs have gone
// since the last time: so the work, and what stale notes take up, follow the deletions.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import type { FoundKeyRecord, LocalKeyRecordStore } from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import { deletedAt, timeOf } from './reference.js';
import { decodeTarget } from './target.js';

/** The deletions after which notes are looked at, as a part of the number of notes. */
const deletedPartMin = 0.25;

/** A note with the blob that it leads to; undefined if it is damaged. */
export interface NamingKeyRecord extends FoundKeyRecord {
  readonly blob: BlobHash | undefined;
}

export interface StaleKeyRecordsDeps {
  readonly keyRecords: Pick<LocalKeyRecordStore, 'count' | 'list'>;
  /** Drops those of the notes whose blobs are gone. */
  dropStale(keyRecords: readonly NamingKeyRecord[]): Promise<void>;
  /** Grows with each deletion. */
  deletedCount(): number;
  readonly clock: Pick<Clock, 'after' | 'now'>;
  readonly onFailed: (error: unknown) => void;
}

export class StaleKeyRecords {
  readonly #deps: StaleKeyRecordsDeps;
  /** How many blobs had been deleted when the last look was over. Nobody knows that of an earlier process, so a look is due at first. */
  #lookedAt = Number.NEGATIVE_INFINITY;
  #cancel = () => {};
  #looking: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(deps: StaleKeyRecordsDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { clock, keyRecords, deletedCount, onFailed } = this.#deps;
    this.#cancel = clock.after(limits.staleKeyRecordsPauseMilliseconds, () => {
      const isDue = keyRecords.count > 0 && deletedCount() - this.#lookedAt > deletedPartMin * keyRecords.count;
      if (isDue) this.#looking = this.look().catch(onFailed);
      void this.#looking.then(() => {
        if (!this.#isClosed) this.start();
      });
    });
  }

  /** Looks at all notes now. */
  async look(): Promise<void> {
    const { keyRecords, dropStale, deletedCount, clock } = this.#deps;
    const now = clock.now();
    const deletedBefore = now - limits.deletedKeyMilliseconds;
    let after: BlobHash | undefined;
    for (let isLast = false; !isLast && !this.#isClosed; ) {
      const found = await keyRecords.list(after, limits.keyRecordsListedCountMax);
      // A deleted key wins over older copies on other nodes, until these must have heard of it. What a clock that is fast has dated wins
      // over what is written now, unless its writer knows it.
      const isOld = (note: Uint8Array) => timeOf(note) <= (deletedAt(note) === undefined ? now : deletedBefore);
      const old = found.filter(({ bytes }) => bytes === undefined || isOld(bytes));
      await dropStale(old.map((note) => ({ ...note, blob: note.bytes && decodeTarget(note.bytes).hash })));
      after = found.at(-1)?.key;
      isLast = found.length < limits.keyRecordsListedCountMax;
    }
    this.#lookedAt = deletedCount();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel();
    await this.#looking;
  }
}

/** For a node by itself. `has` tells whether a blob is there at this moment. */
export async function dropStaleAlone(
  keyRecords: Pick<LocalKeyRecordStore, 'drop'>,
  has: (blob: BlobHash) => boolean,
  found: readonly NamingKeyRecord[],
): Promise<void> {
  const blobs = new Map(found.map(({ key, blob }) => [hashKey(key), blob]));
  const isHeld = (key: BlobHash) => {
    const blob = blobs.get(hashKey(key));
    return blob !== undefined && has(blob);
  };
  const stale = found.filter(({ key }) => !isHeld(key));
  if (stale.length > 0) await keyRecords.drop(stale, isHeld);
}
