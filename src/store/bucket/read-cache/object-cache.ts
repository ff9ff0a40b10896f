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
import type { GetOptions, ObjectStore } from '../../../lib/object-store/object-store.js';
import { CacheSlots } from './cache-slots.js';
import { PrefetchArena } from './prefetch-arena.js';
import {
  type CachedFile,
  cachedFile,
  type Extent,
  type Lender,
  type Loan,
  type Piece,
  type Pin,
  type ReadCache,
} from './read-cache.js';

const { cachePageBytes: pageBytes } = limits;

export interface ObjectCacheDeps {
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly fs: Pick<FileSystem, 'create' | 'remove'>;
  /** The cache file. No other process may use it. */
  readonly path: string;
  /** The maximum size of the file; 0 disables caching. */
  readonly bytesMax: number;
}

/** What a worker needs to read the cache. */
export interface SharedCache {
  readonly path: string;
  /** The used part of `prefetchBytesMax`. */
  readonly prefetchedBytes: Int32Array;
}

/** The resources of a prefetch. */
interface Prefetching {
  readonly request: AbortController;
  /** Undefined if the arena is too fragmented. The response then gets a buffer of its own. */
  readonly memory: Uint8Array | undefined;
}

interface PageRun {
  readonly firstPage: number;
  readonly endPage: number;
}

/** A run of pages fetched by one request. */
interface Fetch extends PageRun {
  readonly name: string;
  readonly bytes: Promise<Uint8Array>;
  /** Only a prefetch is pinned. */
  readonly prefetch: Prefetching | undefined;
  pinsCount: number;
  loansCount: number;
  /** `done` once the write to the cache file has ended, or the request has failed. */
  state: 'fetching' | 'writing' | 'done';
}

interface LentPiece {
  readonly piece: Piece | Promise<Piece>;
  /** Its end in the object. */
  readonly end: number;
  release(): void;
}

/** A hit is a read that neither sent a request to the object store nor was served by a prefetch. */
export interface CacheReads {
  readonly hits: number;
  readonly misses: number;
}

export class ObjectCache implements ReadCache, Lender {
  readonly #slots: CacheSlots;
  /** Pages that are being fetched, pinned or not yet in the file, by object and page. */
  readonly #fetches = new Map<string, Map<number, Fetch>>();
  readonly #writes = new Set<Promise<void>>();
  readonly #reads = { hits: 0, misses: 0 };
  readonly #prefetches = new Semaphore(limits.prefetchConcurrencyMax);
  readonly #arena = new PrefetchArena();
  readonly #prefetchedBytes = new Int32Array(new SharedArrayBuffer(4));
  #writingBytes = 0;
  #isClosed = false;

  private constructor(
    private readonly deps: ObjectCacheDeps,
    readonly file: OpenFile,
  ) {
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

  get shared(): SharedCache {
    return { path: this.deps.path, prefetchedBytes: this.#prefetchedBytes };
  }

  fileOf(name: string, objectBytes: number, isShared: boolean): CachedFile {
    return cachedFile(this, name, objectBytes, isShared);
  }

  async lend(extent: Extent, isShared: boolean): Promise<Loan> {
    const { name, objectBytes, start, end } = extent;
    let isHit = !this.#fetchMissing(name, objectBytes, isShared, extent);
    const parts: LentPiece[] = [];
    for (let at = start; at < end; at = parts.at(-1)!.end) {
      const fetch = this.#fetches.get(name)?.get(Math.floor(at / pageBytes));
      if (fetch?.prefetch && fetch.pinsCount > 0) isHit = false;
      parts.push(fetch ? this.#lendFetched(fetch, at, end) : this.#lendSlots(name, at, end));
    }
    this.#reads[isHit ? 'hits' : 'misses']++;
    const release = () => {
      for (const part of parts) part.release();
    };
    try {
      return { pieces: await Promise.all(parts.map(({ piece }) => piece)), release };
    } catch (error) {
      release();
      throw error;
    }
  }

  #lendFetched(fetch: Fetch, start: number, endMax: number): LentPiece {
    const [offset, end] = [fetch.firstPage * pageBytes, Math.min(endMax, fetch.endPage * pageBytes)];
    fetch.loansCount++;
    const release = () => {
      fetch.loansCount--;
      this.#freeIfUnused(fetch);
    };
    return { piece: fetch.bytes.then((bytes) => bytes.subarray(start - offset, end - offset)), end, release };
  }

  /** Consecutive slots are one piece, since the cost per read exceeds that of the bytes. */
  #lendSlots(name: string, start: number, endMax: number): LentPiece {
    const page = Math.floor(start / pageBytes);
    const slot = this.#slots.find(name, page)!;
    const count = this.#slots.countConsecutive(name, page, Math.ceil(endMax / pageBytes));
    const end = Math.min(endMax, (page + count) * pageBytes);
    const piece = { position: start + (slot - page) * pageBytes, length: end - start };
    return { piece, end, release: this.#slots.hold(slot, count) };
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

  get prefetchFreeBytes(): number {
    return limits.prefetchBytesMax - this.#prefetchedBytes[0]!;
  }

  prefetch(extent: Extent): Pin[] {
    const { name, objectBytes, start, end } = extent;
    if (this.#isClosed) return [];
    for (const run of this.#missingRuns(name, extent)) {
      if (bytesOf(run) > this.prefetchFreeBytes) break;
      Atomics.add(this.#prefetchedBytes, 0, bytesOf(run));
      const request = new AbortController();
      const memory = this.#arena.take(Math.min(bytesOf(run), objectBytes - run.firstPage * pageBytes));
      const get = () => this.#get(name, objectBytes, run, { signal: request.signal, into: memory });
      this.#expect(name, run, this.#prefetches.run(get), { request, memory });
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
      if (fetch.pinsCount === 0 && fetch.state === 'fetching' && fetch.loansCount === 0) {
        this.#unlist(fetch);
        fetch.prefetch?.request.abort();
      }
      this.#freeIfUnused(fetch);
    };
    const ignore = () => {};
    return { settled: fetch.bytes.then(ignore, ignore), release };
  }

  #fetch(name: string, objectBytes: number, run: PageRun): void {
    this.#expect(name, run, this.#get(name, objectBytes, run));
  }

  #get(name: string, objectBytes: number, { firstPage, endPage }: PageRun, options?: GetOptions): Promise<Uint8Array> {
    const range = { start: firstPage * pageBytes, end: Math.min(endPage * pageBytes, objectBytes) };
    return this.deps.objects.get(name, range, options).then((found) => {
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
  #expect(name: string, { firstPage, endPage }: PageRun, bytes: Promise<Uint8Array>, prefetch?: Prefetching): void {
    const fetch: Fetch = { name, firstPage, endPage, bytes, prefetch, pinsCount: 0, loansCount: 0, state: 'fetching' };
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
    if (fetch.state !== 'done' || fetch.pinsCount > 0 || fetch.loansCount > 0) return;
    this.#unlist(fetch);
    if (fetch.prefetch) Atomics.sub(this.#prefetchedBytes, 0, bytesOf(fetch));
    if (fetch.prefetch?.memory) this.#arena.give(fetch.prefetch.memory);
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
      await this.file.write([bytes], slot * pageBytes);
      isWritten = true;
    } finally {
      this.#writingBytes -= bytes.length;
      // If the write failed, as on a full disk, the slots stay empty.
      this.#slots.settle(slot, pageCount, isWritten && isExpected() ? name : undefined, firstPage);
    }
  }

  forget(name: string): void {
    this.#slots.forget(name);
    this.#fetches.delete(name);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#writes);
    await this.file.close();
    await this.deps.fs.remove(this.deps.path);
  }
}

function bytesOf({ firstPage, endPage }: PageRun): number {
  return (endPage - firstPage) * pageBytes;
}
