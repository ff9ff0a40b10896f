// A read cache of objects on the local disk, in pages of `cachePageBytes` in one file that does not survive a restart.
// Objects are immutable, so entries never become stale. Concurrent readers of a page share one fetch. The cache
// verifies nothing: readers check their own checksums and call `forget` on a mismatch.
//
// Prefetched pages also stay in memory while they are pinned, so that prefetching works with a cache of any size.

import { Semaphore } from '../../../base/async/semaphore.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { ByteRange } from '../../../base/range.js';
import type { FileSystem, OpenFile } from '../../../lib/log/file-system.js';
import type { RecordSource } from '../../../lib/log/record-reader.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { CacheSlots } from './cache-slots.js';

const { cachePageBytes: pageBytes } = limits;

export interface ObjectCacheDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly fs: Pick<FileSystem, 'create' | 'remove'>;
  /** The cache file. No other process may use it. */
  readonly path: string;
  /** The maximum size of the file; 0 disables caching. */
  readonly bytesMax: number;
}

/** A range of an object. */
export interface Extent extends ByteRange {
  readonly name: string;
  readonly objectBytes: number;
}

/** Keeps prefetched pages in memory. */
export interface Pin {
  /** Resolves when the request has ended, even if it failed. */
  readonly settled: Promise<void>;
  /** Must be called once. Cancels the request, unless a read or another pin needs it. */
  release(): void;
}

interface PageRun {
  readonly firstPage: number;
  readonly endPage: number;
}

/** A run of pages fetched by one request. */
interface Fetch extends PageRun {
  readonly name: string;
  readonly bytes: Promise<Uint8Array>;
  /** Cancels the request. Only a prefetch has this, and only a prefetch is pinned. */
  readonly prefetch: AbortController | undefined;
  pinsCount: number;
  isRead: boolean;
  /** `done` once the write to the cache file has ended, or the request has failed. */
  state: 'fetching' | 'writing' | 'done';
}

/** A hit is a read that neither sent a request to the object store nor was served by a prefetch. */
export interface CacheReads {
  readonly hits: number;
  readonly misses: number;
}

export class ObjectCache {
  readonly #file: OpenFile;
  readonly #slots: CacheSlots;
  /** Pages that are being fetched, pinned or not yet in the file, by object and page. */
  readonly #fetches = new Map<string, Map<number, Fetch>>();
  readonly #writes = new Set<Promise<void>>();
  readonly #reads = { hits: 0, misses: 0 };
  readonly #prefetches = new Semaphore(limits.prefetchConcurrencyMax);
  #prefetchedBytes = 0;
  #writingBytes = 0;
  #isClosed = false;

  private constructor(
    private readonly deps: ObjectCacheDeps,
    file: OpenFile,
  ) {
    this.#file = file;
    this.#slots = new CacheSlots(Math.floor(deps.bytesMax / pageBytes));
  }

  static async open(deps: ObjectCacheDeps): Promise<ObjectCache> {
    await deps.fs.remove(deps.path);
    return new ObjectCache(deps, await deps.fs.create(deps.path));
  }

  /** Counted since startup. */
  get reads(): CacheReads {
    return this.#reads;
  }

  /**
   * Presents the object as a file. Reads fail with `not_found` if it does not exist. Set `isShared` for an object with
   * many blobs: a miss then also fetches neighboring pages.
   */
  fileOf(name: string, bytes: number, isShared: boolean): Pick<RecordSource['file'], 'path' | 'fd' | 'read'> {
    return { path: name, fd: -1, read: (target, position) => this.#read(name, bytes, isShared, target, position) };
  }

  async #read(name: string, bytes: number, isShared: boolean, target: Uint8Array, position: number): Promise<number> {
    const end = Math.min(position + target.length, bytes);
    if (end <= position) return 0;
    let isHit = !this.#fetchMissing(name, bytes, isShared, { start: position, end });
    const reads: Promise<void>[] = [];
    for (let at = position; at < end; ) {
      const page = Math.floor(at / pageBytes);
      const fetch = this.#fetches.get(name)?.get(page);
      if (fetch?.prefetch && fetch.pinsCount > 0) isHit = false;
      const pages = fetch ? 1 : this.#slots.countConsecutive(name, page, Math.ceil(end / pageBytes));
      const to = Math.min(end, (page + Math.max(pages, 1)) * pageBytes);
      const piece = target.subarray(at - position, to - position);
      reads.push(pages > 1 ? this.#readConsecutive(name, bytes, piece, at) : this.#readPage(name, bytes, piece, at));
      at = to;
    }
    this.#reads[isHit ? 'hits' : 'misses']++;
    // Wait for all reads even if one fails, so that none writes to `target` after this call.
    const outcomes = await Promise.allSettled(reads);
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    return end - position;
  }

  /** Fills the target from consecutive slots with a single read, since the cost per read exceeds that of the bytes. */
  async #readConsecutive(name: string, bytes: number, target: Uint8Array, position: number): Promise<void> {
    const page = Math.floor(position / pageBytes);
    const endPage = Math.ceil((position + target.length) / pageBytes);
    const slot = this.#slots.find(name, page)!;
    const length = await this.#file.read(target, position + (slot - page) * pageBytes).catch(() => 0);
    const isSame =
      this.#slots.holds(slot, name, page) && this.#slots.countConsecutive(name, page, endPage) === endPage - page;
    if (length === target.length && isSame) return;
    for (let at = 0; at < target.length; ) {
      const to = Math.min(target.length, at + pageBytes - ((position + at) % pageBytes));
      await this.#readPage(name, bytes, target.subarray(at, to), position + at);
      at = to;
    }
  }

  /** Fills a target that is within one page. */
  async #readPage(name: string, bytes: number, target: Uint8Array, position: number): Promise<void> {
    const page = Math.floor(position / pageBytes);
    const within = position - page * pageBytes;
    for (;;) {
      const fetch = this.#fetches.get(name)?.get(page);
      if (fetch !== undefined) {
        fetch.isRead = true;
        const from = position - fetch.firstPage * pageBytes;
        target.set((await fetch.bytes).subarray(from, from + target.length));
        return;
      }
      const slot = this.#slots.find(name, page);
      if (slot !== undefined) {
        const length = await this.#file.read(target, slot * pageBytes + within).catch(() => 0);
        if (length === target.length && this.#slots.holds(slot, name, page)) return;
        if (length < target.length) this.forget(name);
      }
      this.#fetch(name, bytes, { firstPage: page, endPage: page + 1 });
    }
  }

  /** Starts fetching the pages that are neither cached nor in flight, one request per run. False if there are none. */
  #fetchMissing(name: string, bytes: number, isShared: boolean, range: ByteRange): boolean {
    if (this.#missingRuns(name, range).length === 0) return false;
    const unit = isShared ? limits.cacheReadAroundBytes : pageBytes;
    const start = Math.floor(range.start / unit) * unit;
    const end = Math.min(bytes, Math.ceil(range.end / unit) * unit);
    for (const run of this.#missingRuns(name, { start, end })) this.#fetch(name, bytes, run);
    return true;
  }

  #missingRuns(name: string, { start, end }: ByteRange): PageRun[] {
    const isMissing = (page: number) =>
      page * pageBytes < end && !this.#fetches.get(name)?.has(page) && this.#slots.find(name, page) === undefined;
    const runs: PageRun[] = [];
    for (let page = Math.floor(start / pageBytes); page * pageBytes < end; page++) {
      const firstPage = page;
      while (isMissing(page)) page++;
      if (page > firstPage) runs.push({ firstPage, endPage: page });
    }
    return runs;
  }

  /** The unused part of `prefetchBytesMax`. */
  get prefetchFreeBytes(): number {
    return limits.prefetchBytesMax - this.#prefetchedBytes;
  }

  /** Starts fetching the extent's missing pages, as far as memory allows. Pins them, and those of other prefetches. */
  prefetch(extent: Extent): Pin[] {
    const { name, objectBytes, start, end } = extent;
    if (this.#isClosed) return [];
    for (const run of this.#missingRuns(name, extent)) {
      if (bytesOf(run) > this.prefetchFreeBytes) break;
      this.#prefetchedBytes += bytesOf(run);
      const prefetch = new AbortController();
      const bytes = this.#prefetches.run(() => this.#get(name, objectBytes, run, prefetch.signal));
      this.#expect(name, run, bytes, prefetch);
    }
    const pins: Pin[] = [];
    for (let page = Math.floor(start / pageBytes); page * pageBytes < end; ) {
      const fetch = this.#fetches.get(name)?.get(page);
      if (fetch?.prefetch) pins.push(this.#pin(fetch));
      page = fetch?.endPage ?? page + 1;
    }
    return pins;
  }

  #pin(fetch: Fetch): Pin {
    fetch.pinsCount++;
    const release = () => {
      fetch.pinsCount--;
      if (fetch.pinsCount === 0 && fetch.state === 'fetching' && !fetch.isRead) {
        this.#unlist(fetch);
        fetch.prefetch?.abort();
      }
      this.#freeIfUnused(fetch);
    };
    const ignore = () => {};
    return { settled: fetch.bytes.then(ignore, ignore), release };
  }

  #fetch(name: string, objectBytes: number, run: PageRun): void {
    this.#expect(name, run, this.#get(name, objectBytes, run));
  }

  #get(name: string, objectBytes: number, { firstPage, endPage }: PageRun, signal?: AbortSignal): Promise<Uint8Array> {
    const range = { start: firstPage * pageBytes, end: Math.min(endPage * pageBytes, objectBytes) };
    return this.deps.objects.get(name, range, { signal }).then((found) => {
      if (found === undefined) throw new CairnError('not_found', `the object ${name} is missing`);
      if (found.length === range.end - range.start) return found;
      throw new CairnError('corrupt', `the object ${name} has fewer than ${objectBytes} bytes`);
    });
  }

  /** Caches an object that this node has just written. */
  keep(name: string, bytes: Uint8Array): void {
    this.#expect(name, { firstPage: 0, endPage: Math.ceil(bytes.length / pageBytes) }, Promise.resolve(bytes));
  }

  /** Serves these pages from `bytes` until they are in the file and unpinned, or the fetch has failed. */
  #expect(name: string, { firstPage, endPage }: PageRun, bytes: Promise<Uint8Array>, prefetch?: AbortController): void {
    const fetch: Fetch = { name, firstPage, endPage, bytes, prefetch, pinsCount: 0, isRead: false, state: 'fetching' };
    const pages = this.#fetches.get(name) ?? new Map<number, Fetch>();
    this.#fetches.set(name, pages);
    for (let page = firstPage; page < endPage; page++) pages.set(page, fetch);
    // False after `forget`.
    const isExpected = () => this.#fetches.get(name)?.get(firstPage) === fetch;
    const store = (found: Uint8Array) => {
      fetch.state = 'writing';
      return this.#write(name, firstPage, endPage - firstPage, found, isExpected);
    };
    const write = bytes
      .then(store, () => this.#unlist(fetch))
      .catch(() => {})
      .then(() => {
        fetch.state = 'done';
        this.#freeIfUnused(fetch);
        this.#writes.delete(write);
      });
    this.#writes.add(write);
  }

  #freeIfUnused(fetch: Fetch): void {
    if (fetch.state !== 'done' || fetch.pinsCount > 0) return;
    this.#unlist(fetch);
    if (fetch.prefetch) this.#prefetchedBytes -= bytesOf(fetch);
  }

  /** Hides the fetch from later reads. */
  #unlist(fetch: Fetch): void {
    const pages = this.#fetches.get(fetch.name);
    for (let page = fetch.firstPage; page < fetch.endPage; page++) if (pages?.get(page) === fetch) pages.delete(page);
    if (pages?.size === 0) this.#fetches.delete(fetch.name);
  }

  async #write(name: string, firstPage: number, pageCount: number, bytes: Uint8Array, isExpected: () => boolean) {
    if (this.#isClosed || this.#writingBytes + bytes.length > limits.cacheWritesBytesMax) return;
    const slot = this.#slots.take(pageCount);
    if (slot === undefined) return;
    this.#writingBytes += bytes.length;
    let isWritten = false;
    try {
      await this.#file.write([bytes], slot * pageBytes);
      isWritten = true;
    } finally {
      this.#writingBytes -= bytes.length;
      // If the write failed, as on a full disk, the slots stay empty.
      this.#slots.settle(slot, pageCount, isWritten && isExpected() ? name : undefined, firstPage);
    }
  }

  /** Invalidates the object, so that the next reader refetches it. */
  forget(name: string): void {
    this.#slots.forget(name);
    this.#fetches.delete(name);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#writes);
    await this.#file.close();
    await this.deps.fs.remove(this.deps.path);
  }
}

function bytesOf({ firstPage, endPage }: PageRun): number {
  return (endPage - firstPage) * pageBytes;
}
