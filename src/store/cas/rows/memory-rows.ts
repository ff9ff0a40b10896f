// The rows in memory: all of them if they fit; otherwise a subset, plus a Bloom filter of all hashes that saves index
// lookups for absent blobs. Eviction is random, and removes only rows that the index has. The filter is built before
// the table fills up.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BlobHash } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { BlobFilter, filterBlockBytes } from './blob-filter.js';
import type { BlobRow, BlobTable } from './blob-table.js';
import { shardCount } from './table-slot.js';

/** The most bytes that a row takes in the table: a slot of 48 bytes at a load of 0.75. */
const rowBytes = 64;
/** The fraction of the memory that one filter takes. There are two while a new one is built. */
const filterFraction = 1 / 16;
/** The first filter is built when the table reaches this fraction of its capacity. */
const nearlyFull = 7 / 8;
/** The Bloom filter is rebuilt when its insertions exceed twice the blob count by this many. */
const filterStaleCountMin = 100_000;

export interface MemoryShares {
  readonly rowsMax: number;
  readonly filterBytes: number;
}

/** How table and filters share the memory for the index. */
export function sharesOf(memoryBytes: number): MemoryShares {
  const filterBytes = filterBlockBytes * Math.max(1, Math.floor((memoryBytes * filterFraction) / filterBlockBytes));
  return { rowsMax: Math.floor((memoryBytes * (1 - 2 * filterFraction)) / rowBytes), filterBytes };
}

export class MemoryRows {
  readonly table: BlobTable;
  readonly shares: MemoryShares;
  #filter: BlobFilter | undefined;
  /** The replacement filter, while it is being built. */
  #nextFilter: BlobFilter | undefined;
  #isComplete: boolean;

  constructor(shares: MemoryShares, table: BlobTable, filter: BlobFilter | undefined, isComplete: boolean) {
    assert(isComplete || filter !== undefined, 'what is not in the table is in the filter');
    this.shares = shares;
    this.table = table;
    this.#filter = filter;
    this.#isComplete = isComplete;
    if (!isComplete) table.becomePartial();
  }

  /** The table has every row. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  get filter(): BlobFilter | undefined {
    return this.#filter;
  }

  get byteLength(): number {
    return this.table.byteLength + (this.#filter?.bytes.length ?? 0) + (this.#nextFilter?.bytes.length ?? 0);
  }

  /** Whether a hash that is not in the table may have a row in the index. */
  mayBeElsewhere(hash: BlobHash): boolean {
    return !this.#isComplete && this.#filter!.mayHold(hash);
  }

  set(hash: BlobHash, row: BlobRow): void {
    this.table.set(hash, row);
    this.#addToFilters(hash);
  }

  delete(hash: BlobHash): void {
    this.table.delete(hash);
  }

  /** Applies a change that the index already has. `row` is undefined for a delete. */
  catchUp(hash: BlobHash, row: BlobRow | undefined): void {
    if (this.#isComplete && row !== undefined) this.table.set(hash, row);
    else this.table.delete(hash);
    if (row !== undefined) this.#addToFilters(hash);
  }

  #addToFilters(hash: BlobHash): void {
    this.#filter?.add(hash);
    this.#nextFilter?.add(hash);
  }

  /** Caches a row read from the index. If the shard is full, evicts a row that `isEvictable` allows. */
  keep(hash: BlobHash, row: BlobRow, isEvictable: (hash: BlobHash) => boolean): void {
    const shard = this.table.shardOf(hash);
    const rowsMax = this.#rowsMaxIn(shard);
    if (rowsMax === 0) return;
    if (this.table.countIn(shard) < rowsMax || this.table.dropOne(shard, isEvictable)) this.table.set(hash, row);
  }

  /** Whether to build a filter: the first one, or a replacement without the deleted hashes. */
  needsFilter(blobCount: number): boolean {
    if (this.#filter === undefined) return this.table.count >= this.shares.rowsMax * nearlyFull;
    return this.#filter.addedCount > 2 * blobCount + filterStaleCountMin;
  }

  /** Begins a new filter, which gets every hash that is set from now on. The caller must add those from before. */
  beginFilter(): BlobFilter {
    this.#nextFilter = new BlobFilter(this.shares.filterBytes);
    return this.#nextFilter;
  }

  /** Switches to the new filter, which must hold every hash that has a row. */
  endFilter(): void {
    this.#filter = this.#nextFilter;
    this.#nextFilter = undefined;
  }

  abandonFilter(): void {
    this.#nextFilter = undefined;
  }

  /** Evicts rows until no shard exceeds its share. */
  async trim(isEvictable: (hash: BlobHash) => boolean): Promise<void> {
    if (this.#filter === undefined) return;
    let dropped = 0;
    for (let shard = 0; shard < shardCount; shard++) {
      while (this.table.countIn(shard) > this.#rowsMaxIn(shard)) {
        // Readers must know that rows may be missing before the first row is dropped.
        if (this.#isComplete) this.table.becomePartial();
        this.#isComplete = false;
        if (!this.table.dropOne(shard, isEvictable)) break;
        if (++dropped % storeLimits.indexStepRowsMax === 0) await nextTurn();
      }
    }
  }

  /** The shares differ by at most one, and add up to `rowsMax`. */
  #rowsMaxIn(shard: number): number {
    return Math.floor((this.shares.rowsMax + shard) / shardCount);
  }
}
