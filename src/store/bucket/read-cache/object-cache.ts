// A read cache of objects on the local disk, in pages of `cachePageBytes` in one file that does not survive a restart.
// Objects are immutable, so entries never become stale. Concurrent readers of a sector share one fetch. The cache
// verifies nothing: readers check their own checksums and call `forget` on a mismatch.
//
// Prefetched pages also stay in memory while they are pinned, so that prefetching works with a cache of any size.

import { Semaphore } from '../../../base/async/semaphore.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { mib } from '../../../base/units.js';
import type { FileSystem, OpenFile } from '../../../lib/log/file-system.js';
import type { GetOptions, ObjectStore } from '../../../lib/object-store/object-store.js';
import { CacheSlots } from './cache-slots.js';
import { PrefetchArena } from './prefetch-arena.js';
import { ReadAround } from './read-around.js';
import {
  alignExtent,
  type CachedFile,
  cachedFile,
  copyPieces,
  type Extent,
  type Lender,
  type Loan,
  type Piece,
  type Pin,
  type ReadCache,
} from './read-cache.js';

const { cachePageBytes: pageBytes, cacheSectorBytes: sectorBytes } = bucketLimits;
/** Bytes queued for writing to the cache. Beyond this, data is not cached. */
const cacheWritesBytesMax = 64 * mib;
/** Prefetch requests in flight. Below `objectConnectionsCountMax`, so that commits and small reads do not queue. */
export const prefetchConcurrencyMax = 48;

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

/** The sectors that one request fetches. */
interface Fetch extends Extent {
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
  /** What is being fetched, pinned or not yet in the file, by object. */
  readonly #fetches = new Map<string, Set<Fetch>>();
  readonly #readAround = new ReadAround();
  readonly #writes = new Set<Promise<void>>();
  readonly #reads = { hits: 0, misses: 0 };
  readonly #prefetches = new Semaphore(prefetchConcurrencyMax);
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

  fileOf(name: string, objectBytes: number, recordEnd?: number): CachedFile {
    return cachedFile(this, name, objectBytes, recordEnd);
  }

  async lend(extent: Extent, recordEnd?: number): Promise<Loan> {
    if (recordEnd !== undefined) this.#readAround.onRead(extent);
    let isHit = this.#missingRuns(extent).length === 0;
    if (!isHit) this.#fetchMissing(extent, recordEnd);
    for (const fetch of this.#fetches.get(extent.name) ?? [])
      if (fetch.pinsCount > 0 && overlaps(fetch, extent)) isHit = false;
    this.#reads[isHit ? 'hits' : 'misses']++;
    return this.#lendPresent(extent);
  }

  /** Every byte must be cached or in flight. */
  async #lendPresent({ name, start, end }: Extent): Promise<Loan> {
    const parts: LentPiece[] = [];
    for (let at = start; at < end; at = parts.at(-1)!.end) {
      const fetch = this.#fetchAt(name, at);
      parts.push(fetch ? this.#lendFetched(fetch, at, end) : this.#lendSlots(name, at, end));
    }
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
    const [offset, end] = [fetch.start, Math.min(endMax, fetch.end)];
    fetch.loansCount++;
    const release = () => {
      fetch.loansCount--;
      this.#freeIfUnused(fetch);
    };
    return { piece: fetch.bytes.then((bytes) => bytes.subarray(start - offset, end - offset)), end, release };
  }

  /** Consecutive slots are one piece, since the cost per read exceeds that of the bytes. */
  #lendSlots(name: string, start: number, endMax: number): LentPiece {
    const { position, end, release } = this.#slots.holdCached(name, { start, end: endMax });
    return { piece: { position, length: end - start }, end, release };
  }

  /** Sends one request for each missing run. Read-around only lengthens these requests, and adds none. */
  #fetchMissing(extent: Extent, recordEnd: number | undefined): void {
    if (recordEnd === undefined) {
      for (const run of this.#missingRuns(alignExtent(extent, pageBytes))) this.#expect(run, this.#get(run));
      return;
    }
    // The checksums of a huge blob make a longer record than any blob does.
    const end = Math.max(extent.end, Math.min(recordEnd, extent.end + bucketLimits.sharedObjectBlobBytesMax));
    const needed = alignExtent({ ...extent, end }, sectorBytes);
    for (const run of this.#missingRuns(this.#readAround.windowOf(needed))) {
      if (!overlaps(run, needed)) continue;
      this.#readAround.onFetch(run, needed);
      this.#expect(run, this.#get(run));
    }
  }

  /** The parts of the extent that are neither cached nor in flight. */
  #missingRuns(extent: Extent): Extent[] {
    const { name, objectBytes, end } = extent;
    const runs: Extent[] = [];
    for (let at = extent.start; at < end;) {
      const start = this.#slots.findFirst('missing', name, { start: at, end });
      if (start === end) break;
      const inFlight = this.#fetchAt(name, start);
      at = inFlight?.end ?? this.#slots.findFirst('cached', name, { start, end });
      if (inFlight !== undefined) continue;
      for (const later of this.#fetches.get(name) ?? []) if (later.start > start) at = Math.min(at, later.start);
      runs.push({ name, objectBytes, start, end: at });
    }
    return runs;
  }

  #fetchAt(name: string, at: number): Fetch | undefined {
    for (const fetch of this.#fetches.get(name) ?? []) if (fetch.start <= at && at < fetch.end) return fetch;
    return undefined;
  }

  get prefetchFreeBytes(): number {
    return bucketLimits.prefetchBytesMax - this.#prefetchedBytes[0]!;
  }

  prefetch(extent: Extent): Pin[] {
    if (this.#isClosed) return [];
    for (const run of this.#missingRuns(alignExtent(extent, sectorBytes))) {
      if (bytesOf(run) > this.prefetchFreeBytes) break;
      Atomics.add(this.#prefetchedBytes, 0, bytesOf(run));
      const request = new AbortController();
      const memory = this.#arena.take(run.end - run.start);
      const get = () => this.#get(run, { signal: request.signal, into: memory });
      this.#expect(run, this.#prefetches.run(get), { request, memory });
    }
    const fetches = [...(this.#fetches.get(extent.name) ?? [])];
    return fetches.filter((fetch) => fetch.prefetch && overlaps(fetch, extent)).map((fetch) => this.#pin(fetch));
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

  #get({ name, objectBytes, start, end }: Extent, options?: GetOptions): Promise<Uint8Array> {
    return this.deps.objects.get(name, { start, end }, options).then((found) => {
      if (found === undefined) throw new CairnError('not_found', `the object ${name} is missing`);
      if (found.length === end - start) return found;
      this.#readAround.onTruncated(name);
      throw new CairnError('corrupt', `the object ${name} has fewer than ${objectBytes} bytes`);
    });
  }

  /** The whole object, unless that would take a request. Counts neither as a hit nor as a miss. */
  async readIfCached(name: string, objectBytes: number): Promise<Uint8Array | undefined> {
    const extent = { name, objectBytes, start: 0, end: objectBytes };
    if (this.#missingRuns(extent).length > 0) return undefined;
    const bytes = new Uint8Array(objectBytes);
    const loan = await this.#lendPresent(extent).catch(() => undefined);
    return loan && (await copyPieces(this.file, loan.pieces, bytes).finally(loan.release)) ? bytes : undefined;
  }

  /** Caches an object that this node has just written. */
  keep(name: string, bytes: Uint8Array): void {
    this.#expect({ name, objectBytes: bytes.length, start: 0, end: bytes.length }, Promise.resolve(bytes));
  }

  /** For bytes that are needed once: reads them from the cache if it has them all, or else fetches them past it. */
  async readOnce(extent: Extent, options?: GetOptions): Promise<Uint8Array> {
    if (this.#missingRuns(extent).length > 0) return this.#get(extent, options);
    const bytes = new Uint8Array(extent.end - extent.start);
    await this.fileOf(extent.name, extent.objectBytes).read(bytes, extent.start);
    return bytes;
  }

  /** Serves the extent from `bytes` until it is in the file and unpinned, or the fetch has failed. */
  #expect(extent: Extent, bytes: Promise<Uint8Array>, prefetch?: Prefetching): void {
    const { name } = extent;
    const fetch: Fetch = { ...extent, bytes, prefetch, pinsCount: 0, loansCount: 0, state: 'fetching' };
    this.#fetches.set(name, (this.#fetches.get(name) ?? new Set<Fetch>()).add(fetch));
    const store = (found: Uint8Array) => {
      fetch.state = 'writing';
      return this.#write(fetch, found);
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
    const fetches = this.#fetches.get(fetch.name);
    fetches?.delete(fetch);
    if (fetches?.size === 0) this.#fetches.delete(fetch.name);
  }

  async #write(fetch: Fetch, bytes: Uint8Array): Promise<void> {
    const { name, start, end } = fetch;
    if (this.#isClosed || this.#writingBytes + bytes.length > cacheWritesBytesMax) return;
    // After `forget`, the fetch is not listed, and the slots that it holds belong to no object.
    for (let at = start; at < end && this.#fetches.get(name)?.has(fetch);) {
      const space = this.#slots.holdSpace(name, { start: at, end });
      if (space === undefined) return;
      this.#writingBytes += bytes.length;
      try {
        await this.file.write([bytes.subarray(at - start, space.end - start)], space.position);
        this.#slots.markWritten(space);
      } finally {
        this.#writingBytes -= bytes.length;
        space.release();
      }
      at = space.end;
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

/** The memory that a prefetch takes in the arena. */
function bytesOf({ start, end }: Extent): number {
  return Math.ceil((end - start) / pageBytes) * pageBytes;
}

function overlaps(a: Extent, b: Extent): boolean {
  return a.start < b.end && b.start < a.end;
}
