// A row database that serves lookups of absent keys from a Bloom filter of its head rows. Every new key is looked up
// before it is put, and LevelDB compacts a table after a hundred or so lookups have missed in it, even if its own filter
// ruled them out. A stream of new keys would therefore keep it compacting.
//
// The filter is built in the background once lookups have missed often. It has every head row that a reader can see: a
// write adds its rows first, and the scan begins after earlier writes have ended. It never forgets a deleted row, so it
// is rebuilt when too many lookups miss in spite of it.

import { mib } from '../base/units.js';
import { everyKey, spanOf } from './keys.js';
import { rowsIn } from './read-rows.js';
import type { RowChange, RowDb } from './row-db.js';
import { headBounds, isHeadKey } from './rows.js';

/** The Bloom filter of keys, which is effective up to about ten million, and the misses after which it is built. */
const kvFilterBytes = 16 * mib;
const kvFilterMissesMin = 8192;

export class HeadFilteredDb implements RowDb {
  #filter: KeyFilter | undefined;
  /** The filter that is being built. */
  #next: KeyFilter | undefined;
  #building: Promise<void> | undefined;
  #lastWrite: Promise<unknown> | undefined;
  /** Misses in the database until the next build. */
  #missesLeft: number;
  #isClosed = false;

  constructor(
    private readonly db: RowDb,
    private readonly missesMin: number = kvFilterMissesMin,
  ) {
    this.#missesLeft = missesMin;
  }

  readonly cursor: RowDb['cursor'] = (bounds, options) => this.db.cursor(bounds, options);
  readonly snapshot: RowDb['snapshot'] = () => this.db.snapshot();

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const filter = this.#filter;
    const wanted = filter === undefined ? keys : keys.filter((key) => !isHeadKey(key) || filter.mayHave(key));
    const rows = await this.db.getMany(wanted);
    // Polling one absent key does not justify a scan.
    if (keys.length > 1) for (const row of rows) if (row === undefined) this.#missesLeft--;
    if (this.#missesLeft <= 0 && this.#next === undefined) this.#building = this.#build();
    if (wanted.length === keys.length) return rows;
    let next = 0;
    return keys.map((key) => (key === wanted[next] ? rows[next++] : undefined));
  }

  write(changes: readonly RowChange[]): Promise<void> {
    for (const { key, value } of changes) {
      if (value === undefined || !isHeadKey(key)) continue;
      this.#filter?.add(key);
      this.#next?.add(key);
    }
    const written = this.db.write(changes);
    this.#lastWrite = written.catch(() => {});
    return written;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#building;
    await this.db.close();
  }

  async #build(): Promise<void> {
    const next = new KeyFilter();
    this.#next = next;
    let count = 0;
    try {
      await this.#lastWrite;
      for await (const rows of rowsIn(this.db, headBounds(spanOf(everyKey)), true)) {
        if (this.#isClosed) return;
        for (const [key] of rows) next.add(key);
        count += rows.length;
      }
      this.#filter = next;
    } catch {
      // Lookups still go to the database, and report its errors.
    } finally {
      this.#next = undefined;
      // Scans then cost at most one row for each miss.
      this.#missesLeft = Math.max(this.missesMin, count);
    }
  }
}

/** A blocked Bloom filter: each key sets up to four bits of one word. */
class KeyFilter {
  readonly #words = new Int32Array(kvFilterBytes / Int32Array.BYTES_PER_ELEMENT);

  add(key: Uint8Array): void {
    const hash = fnv1a(key);
    this.#words[hash % this.#words.length]! |= bitsOf(hash);
  }

  mayHave(key: Uint8Array): boolean {
    const hash = fnv1a(key);
    return (bitsOf(hash) & ~this.#words[hash % this.#words.length]!) === 0;
  }
}

function fnv1a(key: Uint8Array): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key[i]!, 0x01000193);
  return hash >>> 0;
}

/** The low bits of the hash have chosen the word, so this mixes the high ones in. A shift uses five bits of its count. */
function bitsOf(hash: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 20), 0x9e3779b1);
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17)) | (1 << (mixed >>> 12));
}
