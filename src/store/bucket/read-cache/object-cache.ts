// A read cache of objects on the local disk, in pages of `cachePageBytes` in one file that does not survive a restart.
// Objects are immutable, so entries never become stale. Concurrent readers of a page share one fetch. The cache
// verifies nothing: readers check their own checksums and call `forget` on a mismatch.

import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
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

/** A run of pages fetched by one request. */
interface Fetch {
  readonly firstPage: number;
  readonly bytes: Promise<Uint8Array>;
}

/** A hit is a read that sent no request of its own to the object store. */
export interface CacheReads {
  readonly hits: number;
  readonly misses: number;
}

export class ObjectCache {
  readonly #file: OpenFile;
  readonly #slots: CacheSlots;
  /** Pages that are being fetched or are not yet in the file, by object and page. */
  readonly #fetches = new Map<string, Map<number, Fetch>>();
  readonly #writes = new Set<Promise<void>>();
  readonly #reads = { hits: 0, misses: 0 };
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
    const isHit = !this.#fetchMissing(name, bytes, isShared, { start: position, end });
    this.#reads[isHit ? 'hits' : 'misses']++;
    const reads: Promise<void>[] = [];
    for (let at = position; at < end; ) {
      const page = Math.floor(at / pageBytes);
      const pages = this.#slots.countConsecutive(name, page, Math.ceil(end / pageBytes));
      const to = Math.min(end, (page + Math.max(pages, 1)) * pageBytes);
      const piece = target.subarray(at - position, to - position);
      reads.push(pages > 1 ? this.#readConsecutive(name, bytes, piece, at) : this.#readPage(name, bytes, piece, at));
      at = to;
    }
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
      this.#fetch(name, bytes, page, page + 1);
    }
  }

  /** Starts fetching the pages that are neither cached nor in flight, one request per run. False if there are none. */
  #fetchMissing(
    name: string,
    bytes: number,
    isShared: boolean,
    range: { readonly start: number; readonly end: number },
  ): boolean {
    const unit = isShared ? limits.cacheReadAroundBytes : pageBytes;
    const isMissing = (page: number) =>
      this.#slots.find(name, page) === undefined && !this.#fetches.get(name)?.has(page);
    const wanted = { first: Math.floor(range.start / pageBytes), end: Math.ceil(range.end / pageBytes) };
    let isAnyMissing = false;
    for (let page = wanted.first; page < wanted.end; page++) isAnyMissing ||= isMissing(page);
    if (!isAnyMissing) return false;
    const first = (Math.floor(range.start / unit) * unit) / pageBytes;
    const end = Math.ceil(Math.min(bytes, Math.ceil(range.end / unit) * unit) / pageBytes);
    for (let page = first; page < end; page++) {
      if (!isMissing(page)) continue;
      let runEnd = page + 1;
      while (runEnd < end && isMissing(runEnd)) runEnd++;
      this.#fetch(name, bytes, page, runEnd);
      page = runEnd;
    }
    return true;
  }

  #fetch(name: string, objectBytes: number, firstPage: number, endPage: number): void {
    const range = { start: firstPage * pageBytes, end: Math.min(endPage * pageBytes, objectBytes) };
    const bytes = this.deps.objects.get(name, range).then((found) => {
      if (found === undefined) throw new CairnError('not_found', `the object ${name} is missing`);
      if (found.length === range.end - range.start) return found;
      throw new CairnError('corrupt', `the object ${name} has fewer than ${objectBytes} bytes`);
    });
    this.#expect(name, firstPage, endPage, bytes);
  }

  /** Caches an object that this node has just written. */
  keep(name: string, bytes: Uint8Array): void {
    this.#expect(name, 0, Math.ceil(bytes.length / pageBytes), Promise.resolve(bytes));
  }

  /** Serves these pages from `bytes` until they are in the file or the fetch has failed. */
  #expect(name: string, firstPage: number, endPage: number, bytes: Promise<Uint8Array>): void {
    const fetch: Fetch = { firstPage, bytes };
    const pages = this.#fetches.get(name) ?? new Map<number, Fetch>();
    this.#fetches.set(name, pages);
    for (let page = firstPage; page < endPage; page++) pages.set(page, fetch);
    // False after `forget`.
    const isExpected = () => pages.get(firstPage) === fetch && this.#fetches.get(name) === pages;
    const write = bytes
      .then((found) => this.#write(name, firstPage, endPage - firstPage, found, isExpected))
      .catch(() => {})
      .then(() => {
        for (let page = firstPage; page < endPage; page++) if (pages.get(page) === fetch) pages.delete(page);
        if (pages.size === 0 && this.#fetches.get(name) === pages) this.#fetches.delete(name);
        this.#writes.delete(write);
      });
    this.#writes.add(write);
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
