// Maps object pages to slots of the cache file, with CLOCK (second-chance) eviction. A slot may have only some sectors of
// its page, so small reads need no larger table. Slots are allocated in file order, so the pages of one fetch are
// contiguous. A slot is not reused while it is being written or read.

import { bucketLimits } from '../../../base/limits/bucket.js';
import type { ByteRange } from '../../../base/range.js';

const { cachePageBytes: pageBytes, cacheSectorBytes: sectorBytes } = bucketLimits;

/** A range of an object that is contiguous in the file. It stays there until `release`, which must be called once. */
export interface HeldRange extends ByteRange {
  readonly position: number;
  release(): void;
}

/** Page number to slot. */
type ObjectPages = Map<number, number>;

export class CacheSlots {
  readonly #objects = new Map<string, ObjectPages>();
  /** The object whose page each slot holds; undefined for an empty slot. */
  readonly #owners: (string | undefined)[] = [];
  readonly #pages: Uint32Array;
  /** A bit for each sector that has been written. */
  readonly #sectors: Uint16Array;
  readonly #wasRead: Uint8Array;
  /** The reads and writes in flight on each slot. */
  readonly #users: Uint32Array;
  #hand = 0;

  constructor(count: number) {
    this.#pages = new Uint32Array(count);
    this.#sectors = new Uint16Array(count);
    this.#wasRead = new Uint8Array(count);
    this.#users = new Uint32Array(count);
  }

  /** The first offset in the range whose sector is cached, or else missing. The range's end if there is none. */
  findFirst(wanted: 'cached' | 'missing', object: string, { start, end }: ByteRange): number {
    const pages = this.#objects.get(object);
    for (let page = pageOf(start); page * pageBytes < end; page++) {
      const slot = pages?.get(page);
      const cached = slot === undefined ? 0 : this.#sectors[slot]!;
      const found = (wanted === 'cached' ? cached : ~cached) & sectorsOf(page, start, end);
      if (found !== 0) return Math.max(start, page * pageBytes + (31 - Math.clz32(found & -found)) * sectorBytes);
    }
    return end;
  }

  /** Holds a prefix of the range, whose first byte must be cached. */
  holdCached(object: string, range: ByteRange): HeldRange {
    const held = this.#hold(object, range.start, this.findFirst('missing', object, range));
    this.#wasRead.fill(1, pageOf(held.position), Math.ceil((held.position + held.end - held.start) / pageBytes));
    return held;
  }

  /** Holds space for a prefix of the range. Undefined if no slots are available. */
  holdSpace(object: string, { start, end }: ByteRange): HeldRange | undefined {
    const firstPage = pageOf(start);
    let count = 0;
    while ((firstPage + count) * pageBytes < end && !this.#objects.get(object)?.has(firstPage + count)) count++;
    if (count > 0) {
      const first = this.#take(count);
      if (first === undefined) return undefined;
      const pages: ObjectPages = this.#objects.get(object) ?? new Map();
      this.#objects.set(object, pages);
      for (let i = 0; i < count; i++) {
        pages.set(firstPage + i, first + i);
        this.#owners[first + i] = object;
        this.#pages[first + i] = firstPage + i;
      }
    }
    return this.#hold(object, start, end);
  }

  /** Call before the release. The range must consist of whole sectors, except at the object's end. */
  markWritten({ start, end, position }: HeldRange): void {
    for (let page = pageOf(start), slot = pageOf(position); page * pageBytes < end; page++, slot++) {
      this.#sectors[slot]! |= sectorsOf(page, start, end);
    }
  }

  #hold(object: string, start: number, endMax: number): HeldRange {
    const [pages, page] = [this.#objects.get(object)!, pageOf(start)];
    const first = pages.get(page)!;
    let count = 1;
    while ((page + count) * pageBytes < endMax && pages.get(page + count) === first + count) count++;
    const add = (users: number) => {
      for (let slot = first; slot < first + count; slot++) this.#users[slot]! += users;
    };
    add(1);
    const end = Math.min(endMax, (page + count) * pageBytes);
    return { start, end, position: start + (first - page) * pageBytes, release: () => add(-1) };
  }

  /** Empties `count` consecutive slots. Returns the first, or undefined if no such run is available. */
  #take(count: number): number | undefined {
    if (count > this.#pages.length) return undefined;
    // At most two revolutions: one clears the reference bits, the next allocates.
    for (let steps = 0; steps < 2 * this.#pages.length + count; steps++) {
      if (this.#hand + count > this.#pages.length) this.#hand = 0;
      const blocking = this.#findBlocking(this.#hand, count);
      if (blocking === undefined) {
        const first = this.#hand;
        for (let slot = first; slot < first + count; slot++) this.#empty(slot);
        this.#hand += count;
        return first;
      }
      this.#wasRead[blocking] = 0;
      this.#hand = blocking + 1;
    }
    return undefined;
  }

  #findBlocking(first: number, count: number): number | undefined {
    for (let slot = first + count - 1; slot >= first; slot--) {
      if (this.#users[slot] || this.#wasRead[slot]) return slot;
    }
    return undefined;
  }

  #empty(slot: number): void {
    this.#sectors[slot] = 0;
    const owner = this.#owners[slot];
    if (owner === undefined) return;
    const pages = this.#objects.get(owner)!;
    pages.delete(this.#pages[slot]!);
    if (pages.size === 0) this.#objects.delete(owner);
    this.#owners[slot] = undefined;
  }

  forget(object: string): void {
    for (const slot of this.#objects.get(object)?.values() ?? []) this.#owners[slot] = undefined;
    this.#objects.delete(object);
  }
}

function pageOf(offset: number): number {
  return Math.floor(offset / pageBytes);
}

/** The bits of the page's sectors that the range touches. */
function sectorsOf(page: number, start: number, end: number): number {
  const from = Math.floor(Math.max(0, start - page * pageBytes) / sectorBytes);
  const to = Math.ceil(Math.min(pageBytes, end - page * pageBytes) / sectorBytes);
  return (1 << to) - (1 << from);
}
