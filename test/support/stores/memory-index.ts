// An in-memory `IndexDb` that records its batches, so that a simulated crash can drop the most recent ones, as LevelDB
// may.

import { type BlobHash, hashHex } from '../../../src/base/digest.js';
import { assert, CairnError } from '../../../src/base/errors.js';
import type { LogPosition } from '../../../src/lib/log/record.js';
import type { BlobRow } from '../../../src/store/cas/rows/blob-table.js';
import type { IndexChange, IndexDb, IndexEntry } from '../../../src/store/cas/rows/index-db.js';
import { SegmentUsage } from '../../../src/store/cas/rows/segment-usage.js';
import type { SeededRandom } from '../simulation/random.js';

interface Batch {
  readonly changes: readonly IndexChange[];
  readonly position: LogPosition | undefined;
}

const entriesPerBatch = 100;

export class MemoryIndex implements IndexDb {
  readonly #batches: Batch[] = [];
  readonly #rows = new Map<string, IndexEntry>();
  /** In order of hash; undefined after a change. */
  #inOrder: readonly IndexEntry[] | undefined;
  #applying = false;
  #closed = false;

  /** The index after a power failure: it has all batches, or lacks some of the last. This index must not be used afterwards. */
  crash(random: SeededRandom): MemoryIndex {
    const kept = random.chance(0.5) ? this.#batches.length : random.between(0, this.#batches.length);
    return this.reopen(kept);
  }

  /** The index as the next process finds it, with the first `batches` batches, by default all. */
  reopen(batches = this.#batches.length): MemoryIndex {
    this.#closed = true;
    const next = new MemoryIndex();
    for (const batch of this.#batches.slice(0, batches)) next.#commit(batch);
    return next;
  }

  get batchCount(): number {
    return this.#batches.length;
  }

  async position(): Promise<LogPosition | undefined> {
    this.#refuseWhenClosed();
    return this.#batches.at(-1)?.position;
  }

  async apply(changes: readonly IndexChange[], position: LogPosition | undefined): Promise<void> {
    this.#refuseWhenClosed();
    assert(!this.#applying, 'batches are applied one at a time');
    this.#applying = true;
    const batch = { changes: [...changes], position };
    await Promise.resolve();
    this.#applying = false;
    this.#refuseWhenClosed();
    this.#commit(batch);
  }

  async usage(): Promise<SegmentUsage> {
    this.#refuseWhenClosed();
    const usage = new SegmentUsage();
    for (const { row } of this.#rows.values()) usage.addBlob(row);
    return usage;
  }

  async rows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]> {
    this.#refuseWhenClosed();
    await Promise.resolve();
    return hashes.map((hash) => this.rowNow(hash));
  }

  rowNow(hash: BlobHash): BlobRow | undefined {
    this.#refuseWhenClosed();
    return this.#rows.get(hashHex(hash))?.row;
  }

  async *entries(): AsyncIterable<readonly IndexEntry[]> {
    this.#refuseWhenClosed();
    const all = this.#sorted();
    for (let i = 0; i < all.length; i += entriesPerBatch) {
      yield all.slice(i, i + entriesPerBatch);
      this.#refuseWhenClosed();
    }
  }

  async list(after: BlobHash | undefined, limit: number): Promise<IndexEntry[]> {
    this.#refuseWhenClosed();
    const all = this.#sorted();
    const from = after === undefined ? 0 : all.findIndex(({ hash }) => Buffer.compare(hash, after) > 0);
    return from < 0 ? [] : all.slice(from, from + limit);
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #commit(batch: Batch): void {
    this.#batches.push(batch);
    this.#inOrder = undefined;
    for (const { hash, row } of batch.changes) {
      if (row === undefined) this.#rows.delete(hashHex(hash));
      else this.#rows.set(hashHex(hash), { hash, row });
    }
  }

  #sorted(): readonly IndexEntry[] {
    this.#inOrder ??= [...this.#rows.values()].sort((a, b) => Buffer.compare(a.hash, b.hash));
    return this.#inOrder;
  }

  #refuseWhenClosed(): void {
    if (this.#closed) throw new CairnError('unavailable', 'the index is closed');
  }
}
