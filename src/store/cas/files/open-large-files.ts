// An LRU cache of the open files of large blobs, so that a range read costs one disk read. It limits the number of
// files and their checksum memory, and closes files that stay idle. Lookups go by the blob's current row, so they never
// find the file of a deleted or replaced blob; `forget` and `forgetSegment` release such files. An evicted file stays
// open until its last reader is done.

import { ByteBudget } from '../../../base/async/byte-budget.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../../../base/digest.js';
import { storeLimits } from '../../../base/limits/store.js';
import { descriptorsFor } from '../../../base/node/descriptor-limit.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import type { BlobRow } from '../rows/blob-table.js';
import { type BlobContent, type DamageReporter, LocalHandle } from './blob-handles.js';
import { cachedChecksumBytes } from './large-file.js';

/** Open files of large blobs cached per thread, and memory for their checksums. */
export const openLargeFilesCountMax = 256;
const openLargeFilesBytesMax = 64 * mib;
/** A full cache admits one of this many small files. The number is prime, so that no short cycle of reads is left out. */
export const smallFileMissesPerAdmission = 17;
/** Idle time after which a cached file is closed. */
export const openLargeFileIdleMilliseconds = 60_000;

/** The open file of a large blob, plain or compressed. */
export interface BlobFile extends BlobContent {
  readonly digest: Digest;
  /** See `LargeFile`. */
  remember?(): void;
}

interface Entry {
  readonly key: string;
  readonly file: BlobFile;
  readonly row: BlobRow;
  /** The bytes taken from the budget for it. */
  readonly bytes: number;
  readers: number;
  /** When its last reader left, by the monotonic clock. */
  idleSince: number;
}

export class OpenLargeFiles {
  readonly #budget = new ByteBudget(openLargeFilesBytesMax);
  /** The cached files, least recently used first. */
  readonly #cached = new Map<string, Entry>();
  readonly #closing = new Set<Promise<unknown>>();
  #cancelSweep: (() => void) | undefined;
  #smallMisses = 0;
  #closed = false;

  readonly #countMax: number;

  constructor(
    private readonly clock: Clock,
    descriptorsCount = descriptorsFor('largeFiles'),
  ) {
    this.#countMax = Math.min(openLargeFilesCountMax, descriptorsCount);
  }

  /** A handle of the file that this row refers to, if it is open. `damaged` is called if a read of the handle finds damage. */
  find(hash: BlobHash, row: BlobRow, damaged: DamageReporter): BlobHandle | undefined {
    const key = hashKey(hash);
    const entry = this.#cached.get(key);
    if (entry === undefined) return undefined;
    if (!isSamePlace(entry.row, row)) {
      this.#evict(entry);
      return undefined;
    }
    this.#cached.delete(key);
    this.#cached.set(key, entry);
    return this.#handle(entry, damaged);
  }

  /** A handle for a newly opened file, which is cached only if the row `isCurrent`. */
  add(file: BlobFile, row: BlobRow, isCurrent: boolean, damaged: DamageReporter): BlobHandle {
    const key = hashKey(file.digest.hash);
    const bytes = isCurrent && !this.#closed && !this.#isCached(key, row) ? this.#takeSpace(file.digest.size) : 0;
    const entry = { key, file, row, bytes, readers: 0, idleSince: 0 };
    if (bytes > 0) {
      const former = this.#cached.get(key);
      if (former !== undefined) this.#evict(former);
      file.remember?.();
      this.#cached.set(key, entry);
    }
    return this.#handle(entry, damaged);
  }

  /** Evicts a deleted or replaced blob's file, and closes it unless it has readers. Never rejects. */
  async forget(hash: BlobHash): Promise<void> {
    const entry = this.#cached.get(hashKey(hash));
    if (entry === undefined) return;
    this.#evict(entry);
    if (entry.readers === 0) await entry.file.close().catch(() => {});
  }

  /** For a segment that was removed. Its space is free only when no open file holds one of its records. */
  forgetSegment(segment: number): void {
    for (const entry of [...this.#cached.values()]) if (entry.row.segment === segment) this.#evict(entry);
  }

  /** Stops caching. Resolves when all idle files are closed. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancelSweep?.();
    for (const entry of [...this.#cached.values()]) this.#evict(entry);
    await Promise.all(this.#closing);
  }

  #isCached(key: string, row: BlobRow): boolean {
    const entry = this.#cached.get(key);
    return entry !== undefined && isSamePlace(entry.row, row);
  }

  #handle(entry: Entry, damaged: DamageReporter): BlobHandle {
    entry.readers++;
    return new LocalHandle(entry.file.digest, entry.file, {
      release: () => this.#release(entry),
      damaged: (error) => {
        if (this.#cached.get(entry.key) === entry) this.#evict(entry);
        return damaged(error);
      },
    });
  }

  async #release(entry: Entry): Promise<void> {
    if (--entry.readers > 0) return;
    if (this.#cached.get(entry.key) !== entry) {
      this.#closeFile(entry);
      await entry.file.close();
      return;
    }
    entry.idleSince = this.clock.monotonic();
    this.#cancelSweep ??= this.clock.after(openLargeFileIdleMilliseconds, () => this.#sweep());
  }

  /** Evicts idle files to fit a blob of this size. Returns the bytes taken from the budget, or 0 on failure. */
  #takeSpace(size: number): number {
    // Random reads of many chunks would replace an entry each time, which costs more than opening a small file.
    const isChurn = size <= storeLimits.promptFileBytesMax && this.#cached.size >= this.#countMax;
    if (isChurn && ++this.#smallMisses % smallFileMissesPerAdmission !== 0) return 0;
    const bytes = cachedChecksumBytes(size);
    while (this.#cached.size >= this.#countMax || !this.#budget.take(bytes)) {
      const idle = firstIdle(this.#cached.values());
      if (idle === undefined) return 0;
      this.#evict(idle);
    }
    return bytes;
  }

  /** The file is closed now, or by its last reader. */
  #evict(entry: Entry): void {
    this.#cached.delete(entry.key);
    this.#budget.give(entry.bytes);
    if (entry.readers === 0) this.#closeFile(entry);
  }

  #closeFile({ file }: Entry): void {
    const forget = () => this.#closing.delete(closing);
    // The file was only read, so nothing is lost if closing it fails. A caller that must know calls `close` itself.
    const closing: Promise<unknown> = file.close().then(forget, forget);
    this.#closing.add(closing);
  }

  #sweep(): void {
    this.#cancelSweep = undefined;
    const now = this.clock.monotonic();
    let wait = Number.POSITIVE_INFINITY;
    for (const entry of [...this.#cached.values()]) {
      if (entry.readers > 0) continue;
      const left = entry.idleSince + openLargeFileIdleMilliseconds - now;
      if (left <= 0) this.#evict(entry);
      else wait = Math.min(wait, left);
    }
    if (wait < Number.POSITIVE_INFINITY) this.#cancelSweep = this.clock.after(Math.ceil(wait), () => this.#sweep());
  }
}

function isSamePlace(one: BlobRow, other: BlobRow): boolean {
  return one.segment === other.segment && one.offset === other.offset;
}

function firstIdle(entries: Iterable<Entry>): Entry | undefined {
  for (const entry of entries) if (entry.readers === 0) return entry;
  return undefined;
}
