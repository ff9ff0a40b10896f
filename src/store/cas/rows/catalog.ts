// The catalog maps each blob to its location. It combines the rows in memory, the live bytes of each segment, and the
// persistent index, to which changed rows are written back later. A row changes only when its record is durable,
// synchronously and in log order. So memory and index together always equal a replay of the whole log, except for
// deletes in flight. One flush at a time writes the changed rows and their log position as one synced batch.
//
// A lookup that misses in memory goes to the index, unless the hash is pending: changed since the last flush, or hidden
// by a delete. Rows of pending hashes are never evicted from memory, so every lookup is exact.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BlobHash, type Digest, hashKey, hashOfKey } from '../../../base/digest.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobStat, StatOptions } from '../../../base/store/blob-store.js';
import { isBefore, isSamePosition, type LogPosition } from '../../../lib/log/record.js';
import type { BlobRow, BlobTable } from './blob-table.js';
import { CatalogCheckpoints, type SaveTable } from './catalog-checkpoints.js';
import { CatalogListing, type CatalogListOptions } from './catalog-listing.js';
import type { IndexChange, IndexDb } from './index-db.js';
import type { MemoryRows } from './memory-rows.js';
import type { SegmentUsage } from './segment-usage.js';
import { hiddenFlags, isHidden } from './table-slot.js';

/** Hashes that are remembered as absent from the index, although the filter may hold them. */
const indexMissesCountMax = 65_536;

/** What the catalog needs of the log it follows. */
export interface CatalogLog {
  /** The catalog has applied every record before this position, and none after it. */
  end(): LogPosition;
  /** Makes everything before the current end durable, files that records refer to included. */
  makeDurable(): Promise<void>;
}

export interface CatalogDeps {
  readonly memory: MemoryRows;
  readonly index: IndexDb;
  /** The totals over the index's rows. The catalog takes ownership of them. */
  readonly usage: SegmentUsage;
  /** The log position that the index has reached. */
  readonly indexedTo: LogPosition | undefined;
  /** The minimum number of changes between checkpoints. */
  readonly saveChangesMin: number;
  readonly log: CatalogLog;
}

export class Catalog {
  readonly usage: SegmentUsage;
  /** Called when the index lags so far behind that `keepUp` should not wait any longer. */
  onLag: () => void = () => {};
  /** Called once a chunked blob's record has been replaced, or its tombstone is written. */
  onUnchunked: (hash: BlobHash) => void = () => {};
  onDamaged: () => void = () => {};
  readonly #memory: MemoryRows;
  readonly #index: IndexDb;
  readonly #log: CatalogLog;
  readonly #checkpoints: CatalogCheckpoints;
  readonly #listing: CatalogListing;
  #indexedTo: LogPosition | undefined;
  /** Keys of hashes whose rows the next flush must write to the index. */
  #changed = new Set<string>();
  /** Keys of hashes whose rows are being written to the index. */
  #inFlush: ReadonlySet<string>[] = [];
  /** Rows hidden by a delete whose tombstone is not durable yet. Until it is, the index must keep them. */
  readonly #hidden = new Map<string, BlobRow>();
  /** Keys of hashes that an asynchronous lookup did not find in the index. */
  readonly #misses = new Set<string>();
  #deletedCount = 0;
  #flushing: Promise<void> | undefined;
  #flushCount = 0;

  constructor({ memory, index, usage, indexedTo, saveChangesMin, log }: CatalogDeps) {
    this.#memory = memory;
    this.#index = index;
    this.usage = usage;
    this.#indexedTo = indexedTo;
    this.#log = log;
    const flush = () => this.flush();
    const logEnd = () => log.end();
    this.#checkpoints = new CatalogCheckpoints({ memory, usage, hidden: this.#hidden, saveChangesMin, logEnd, flush });
    this.#listing = new CatalogListing({
      index,
      usage,
      flush,
      find: (hash) => this.find(hash),
      unflushedKeys: () => [this.#changed, ...this.#inFlush].flatMap((keys) => [...keys]),
      isStillPresent: (hash) => memory.table.sizeOf(hash) >= 0 || (!memory.isComplete && this.#isEvictable(hash)),
    });
  }

  /** Rows that the index does not have yet. */
  get changedCount(): number {
    return this.#changed.size;
  }

  /** The number of blobs hidden by a delete or found damaged since startup, including those that were restored. */
  get deletedCount(): number {
    return this.#deletedCount;
  }

  /** The rows in memory: all, or as many as fit. */
  get table(): BlobTable {
    return this.#memory.table;
  }

  /** Memory held for rows, in bytes. */
  get memoryBytes(): number {
    return this.#memory.byteLength;
  }

  #isPending(key: string): boolean {
    if (this.#changed.has(key) || this.#hidden.has(key)) return true;
    for (const keys of this.#inFlush) if (keys.has(key)) return true;
    return false;
  }

  readonly #isEvictable = (hash: BlobHash): boolean => !this.#isPending(hashKey(hash));

  /** Whether a hash that misses in the table needs an index lookup. */
  #isElsewhere(hash: BlobHash): boolean {
    if (!this.#memory.mayBeElsewhere(hash)) return false;
    const key = hashKey(hash);
    return !this.#isPending(key) && !this.#misses.has(key);
  }

  /** Whether no lookup reads the index. */
  get isInMemory(): boolean {
    return this.#memory.isComplete;
  }

  /** Reads these rows off the main thread, so that `find` does not block. Undefined if memory already has them. */
  preload(hashes: readonly BlobHash[]): Promise<unknown> | undefined {
    if (this.isInMemory) return undefined;
    const elsewhere = hashes.filter((hash) => this.table.sizeOf(hash) < 0 && this.#isElsewhere(hash));
    return elsewhere.length === 0 ? undefined : this.rows(elsewhere);
  }

  /** Where a blob is. May have to read the index, which blocks the event loop. */
  find(hash: BlobHash): BlobRow | undefined {
    const row = this.#memory.table.get(hash);
    if (row !== undefined || !this.#isElsewhere(hash)) return row;
    const stored = this.#index.rowNow(hash);
    if (stored !== undefined) this.#memory.keep(hash, stored, this.#isEvictable);
    return stored;
  }

  /** Makes the next calls of `find` for these hashes faster. */
  prefetch(hashes: readonly BlobHash[]): void {
    this.#memory.table.prefetch(hashes);
  }

  /** Like `find`. */
  has(hash: BlobHash): boolean {
    return this.#memory.table.sizeOf(hash) >= 0 || (this.#isElsewhere(hash) && this.find(hash) !== undefined);
  }

  /** Whether there is a copy that is not known to be damaged. May block like `find`. */
  hasIntact(hash: BlobHash): boolean {
    const row = this.find(hash);
    return row !== undefined && !row.damaged;
  }

  /** Like `hasIntact`, but false for a collectable blob. */
  hasStandalone(hash: BlobHash): boolean {
    const row = this.find(hash);
    return row !== undefined && !row.damaged && !row.collectable;
  }

  /** The size of each blob, in order; undefined if absent or damaged. Reads the index without blocking. */
  async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    const sizes = this.#memory.table.sizesOf(hashes, hiddenFlags(options));
    const stats = sizes.map((size) => (size < 0 ? undefined : { size }));
    await this.#lookUpInIndex(hashes, stats, (row) => (isHidden(row, options) ? undefined : { size: row.size }));
    return stats;
  }

  /** Like `stat`, but returns whole rows, also of damaged blobs. */
  async rows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]> {
    const rows = hashes.map((hash) => this.#memory.table.get(hash));
    await this.#lookUpInIndex(hashes, rows, (row) => row);
    return rows;
  }

  /** Fills in the table's misses from the index. */
  async #lookUpInIndex<T>(
    hashes: readonly BlobHash[],
    results: (T | undefined)[],
    resultOf: (row: BlobRow) => T | undefined,
  ): Promise<void> {
    if (this.#memory.isComplete) return;
    const elsewhere: number[] = [];
    for (let i = 0; i < hashes.length; i++) {
      if (results[i] === undefined && this.#isElsewhere(hashes[i]!)) elsewhere.push(i);
    }
    for (let start = 0; start < elsewhere.length; start += storeLimits.indexStepRowsMax) {
      const step = elsewhere.slice(start, start + storeLimits.indexStepRowsMax);
      const rows = await this.#storedRows(step.map((index) => hashes[index]!));
      for (const [i, row] of rows.entries()) results[step[i]!] = row && resultOf(row);
    }
  }

  async #storedRows(hashes: readonly BlobHash[]): Promise<(BlobRow | undefined)[]> {
    const flushCount = this.#flushCount;
    const rows = await this.#index.rows(hashes);
    // If a flush has ended meanwhile, these rows may be stale and must not be cached.
    if (flushCount !== this.#flushCount) return rows;
    if (this.#misses.size >= indexMissesCountMax) this.#misses.clear();
    for (const [i, row] of rows.entries()) {
      const hash = hashes[i]!;
      if (this.#memory.table.sizeOf(hash) >= 0 || !this.#isEvictable(hash)) continue;
      if (row === undefined) this.#misses.add(hashKey(hash));
      else this.#memory.keep(hash, row, this.#isEvictable);
    }
    return rows;
  }

  /** Sets a blob's row. */
  place(hash: BlobHash, row: BlobRow): void {
    const old = this.find(hash);
    if (old !== undefined) this.usage.removeBlob(old);
    this.#memory.set(hash, row);
    this.usage.addBlob(row);
    this.#markChanged(hashKey(hash), row);
    if (old?.encoding === 'chunked' && !isSamePosition(old, row)) this.onUnchunked(hash);
  }

  /** Like `find`, but also returns the row of a blob whose delete is in flight, and may still fail. */
  findEvenIfHidden(hash: BlobHash): BlobRow | undefined {
    return this.#hidden.get(hashKey(hash)) ?? this.find(hash);
  }

  #markChanged(key: string, row: BlobRow | undefined): void {
    this.#changed.add(key);
    this.#misses.delete(key);
    this.#checkpoints.recordChange(row);
    if (this.#changed.size === storeLimits.indexLagRowsMax) this.onLag();
  }

  /** Marks the copy at this location as damaged. Returns false if it is already marked, or the row points elsewhere. */
  markDamaged(hash: BlobHash, copy: LogPosition): boolean {
    const row = this.find(hash);
    if (row === undefined || row.damaged || !isSamePosition(row, copy)) return false;
    this.#deletedCount++;
    this.place(hash, { ...row, damaged: true });
    this.onDamaged();
    return true;
  }

  /** During recovery: applies a record that the index already has to memory. `row` is undefined for a tombstone. */
  catchUp(hash: BlobHash, row: BlobRow | undefined): void {
    this.#memory.catchUp(hash, row);
    this.#checkpoints.recordChange(row);
  }

  /** During recovery, before a new change: loads the index's row, which memory lacks if its record was compacted. */
  trustIndex(hash: BlobHash): void {
    if (this.#isPending(hashKey(hash))) return;
    const row = this.#index.rowNow(hash);
    if (row === undefined) this.#memory.table.delete(hash);
    else this.#memory.table.set(hash, row);
  }

  /** Hides a blob. `forget` or `restore` must follow. */
  hide(hash: BlobHash, row: BlobRow): void {
    const key = hashKey(hash);
    this.#deletedCount++;
    this.#memory.delete(hash);
    this.usage.removeBlob(row);
    this.#hidden.set(key, row);
    this.#checkpoints.recordHidden(key, row);
  }

  /** Completes the delete of a hidden blob, once its tombstone is durable. */
  forget(hash: BlobHash): void {
    const key = hashKey(hash);
    const wasChunked = this.#hidden.get(key)?.encoding === 'chunked';
    this.#hidden.delete(key);
    this.#markChanged(key, undefined);
    if (wasChunked) this.onUnchunked(hash);
  }

  /** Unhides a blob whose tombstone could not be written, unless it was stored again meanwhile. */
  restore(hash: BlobHash): void {
    const key = hashKey(hash);
    const row = this.#hidden.get(key);
    // Place the row before removing it from `#hidden`. Otherwise `place` would find the index's row and subtract it
    // from the totals a second time.
    if (row !== undefined && this.#memory.table.sizeOf(hash) < 0) this.place(hash, row);
    this.#hidden.delete(key);
  }

  /** Whether a row points into the segment, or would if a delete in flight failed. */
  hasRowsIn(segment: number): boolean {
    if (this.usage.blobBytes(segment) > 0) return true;
    for (const row of this.#hidden.values()) if (row.segment === segment) return true;
    return false;
  }

  /** Makes everything durable that was written to the log before the call. */
  makeDurable(): Promise<void> {
    return this.#log.makeDurable();
  }

  /** Removes a row without writing a tombstone, as when replaying a log. */
  drop(hash: BlobHash): void {
    const row = this.find(hash);
    if (row === undefined) return;
    this.hide(hash, row);
    this.forget(hash);
  }

  /** Removes the rows that point into removed segments. Scans the whole index. */
  async dropRowsInto(isGone: (segment: number) => boolean): Promise<void> {
    for await (const entries of this.#index.entries()) {
      for (const { hash, row } of entries) {
        if (!isGone(row.segment) || this.#isPending(hashKey(hash))) continue;
        this.trustIndex(hash);
        // A scan that is about to fail may yield a row that has been replaced.
        const current = this.find(hash);
        if (current !== undefined && isGone(current.segment)) this.drop(hash);
      }
    }
  }

  /** Brings the index up to date. Calls made while a flush runs wait for it, and share the next one. */
  async flush(): Promise<void> {
    while (this.#flushing !== undefined) await this.#flushing;
    if (this.#changed.size === 0 && this.#indexedTo && isSamePosition(this.#log.end(), this.#indexedTo)) return;
    this.#flushing = this.#flushOnce().finally(() => {
      this.#flushing = undefined;
    });
    await this.#flushing;
  }

  /** Flushes unless the index has every record of this segment, which a replay then no longer needs. */
  async flushBeyond(segment: number): Promise<void> {
    if (this.#indexedTo === undefined || this.#indexedTo.segment <= segment) await this.flush();
  }

  /** Whether the index reflects the record that starts at this position. */
  hasIndexed(record: LogPosition): boolean {
    return this.#indexedTo !== undefined && isBefore(record, this.#indexedTo);
  }

  async #flushOnce(): Promise<void> {
    try {
      const { changes, position } = await this.#collectChanges();
      await this.#log.makeDurable();
      await this.#index.apply(changes, position);
      this.#indexedTo = position;
    } catch (error) {
      for (const keys of this.#inFlush) for (const key of keys) this.#changed.add(key);
      throw error;
    } finally {
      this.#inFlush = [];
      this.#flushCount++;
    }
    await this.#memory.trim(this.#isEvictable);
  }

  /**
   * Returns all changes with the exact log position that they reflect. A large set is collected in steps, and rows that
   * change between steps are collected again, until the rest fits in one step. The steps double in size, so the loop
   * catches up with any writer.
   */
  async #collectChanges(): Promise<{ changes: IndexChange[]; position: LogPosition }> {
    const changes: IndexChange[] = [];
    for (let step: number = storeLimits.indexStepRowsMax; ; step *= 2) {
      const keys = this.#changed;
      this.#changed = new Set();
      this.#inFlush.push(keys);
      const isLast = keys.size <= step;
      for (const key of keys) {
        const hash = hashOfKey(key);
        changes.push({ hash, row: this.#memory.table.get(hash) ?? this.#hidden.get(key) });
        if (!isLast && changes.length % step === 0) await nextTurn();
      }
      if (isLast) return { changes, position: this.#log.end() };
    }
  }

  /** Brings the index up to date, and keeps the memory for rows within its limit. Calls must not overlap. */
  async keepUp(isStopped: () => boolean = () => false): Promise<void> {
    await this.flush();
    if (!this.#memory.needsFilter(this.usage.rows)) return;
    const filter = this.#memory.beginFilter();
    try {
      // After this flush, the index has all hashes from before the filter.
      await this.flush();
      let after: BlobHash | undefined;
      for (;;) {
        const entries = await this.#index.list(after, storeLimits.indexStepRowsMax);
        for (const { hash } of entries) filter.add(hash);
        if (entries.length < storeLimits.indexStepRowsMax) break;
        after = entries.at(-1)!.hash;
        if (isStopped()) {
          this.#memory.abandonFilter();
          return;
        }
      }
    } catch (error) {
      this.#memory.abandonFilter();
      throw error;
    }
    this.#memory.endFilter();
    await this.#memory.trim(this.#isEvictable);
  }

  /** Whether a checkpoint is due, because recovery from the last one would take long. */
  get shouldSave(): boolean {
    return this.#checkpoints.isDue;
  }

  /** See `CatalogCheckpoints.save`. */
  saveMemory(save: SaveTable, isStopped: () => boolean = () => false): Promise<boolean> {
    return this.#checkpoints.save(save, isStopped);
  }

  /** Blobs in order of hash. They are read from the index, which is brought up to date first. */
  list(options: CatalogListOptions): Promise<Digest[]> {
    return this.#listing.list(options);
  }
}
