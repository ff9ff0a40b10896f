// Maps object pages to slots of the cache file, with CLOCK (second-chance) eviction. Slots are allocated in file order,
// so the pages of one fetch are contiguous. A slot is not reused while it is being written or read.

/** Page number to slot. */
export type ObjectPages = Map<number, number>;

export class CacheSlots {
  readonly #objects = new Map<string, ObjectPages>();
  /** The object whose page each slot holds; undefined for a slot that is empty or being written. */
  readonly #owners: (string | undefined)[] = [];
  readonly #pages: Uint32Array;
  readonly #wasRead: Uint8Array;
  /** The reads and writes in flight on each slot. */
  readonly #users: Uint32Array;
  #hand = 0;

  constructor(count: number) {
    this.#pages = new Uint32Array(count);
    this.#wasRead = new Uint8Array(count);
    this.#users = new Uint32Array(count);
  }

  find(object: string, page: number): number | undefined {
    const slot = this.#objects.get(object)?.get(page);
    if (slot !== undefined) this.#wasRead[slot] = 1;
    return slot;
  }

  /** How many pages of [page, endPage), from the first on, are in consecutive slots. */
  countConsecutive(object: string, page: number, endPage: number): number {
    const first = this.find(object, page);
    if (first === undefined) return 0;
    let end = page + 1;
    while (end < endPage && this.find(object, end) === first + end - page) end++;
    return end - page;
  }

  /** Protects the slots from reuse until the returned function is called. */
  hold(first: number, count: number): () => void {
    const add = (users: number) => {
      for (let slot = first; slot < first + count; slot++) this.#users[slot]! += users;
    };
    add(1);
    return () => add(-1);
  }

  /** Allocates `count` consecutive slots for writing. Returns the first, or undefined if no such run is available. */
  take(count: number): number | undefined {
    if (count > this.#pages.length) return undefined;
    // At most two revolutions: one clears the reference bits, the next allocates.
    for (let steps = 0; steps < 2 * this.#pages.length + count; steps++) {
      if (this.#hand + count > this.#pages.length) this.#hand = 0;
      const blocking = this.#findBlocking(this.#hand, count);
      if (blocking === undefined) {
        const first = this.#hand;
        for (let slot = first; slot < first + count; slot++) {
          this.#empty(slot);
          this.#users[slot] = 1;
        }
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
    const owner = this.#owners[slot];
    if (owner === undefined) return;
    const pages = this.#objects.get(owner)!;
    pages.delete(this.#pages[slot]!);
    if (pages.size === 0) this.#objects.delete(owner);
    this.#owners[slot] = undefined;
  }

  /** Completes a `take`: assigns the slots to the object's pages, or leaves them empty if no object is given. */
  settle(first: number, count: number, object?: string, firstPage = 0): void {
    this.#users.fill(0, first, first + count);
    if (object === undefined) return;
    const pages: ObjectPages = this.#objects.get(object) ?? new Map();
    this.#objects.set(object, pages);
    for (let i = 0; i < count; i++) {
      const before = pages.get(firstPage + i);
      if (before !== undefined) this.#owners[before] = undefined;
      pages.set(firstPage + i, first + i);
      this.#owners[first + i] = object;
      this.#pages[first + i] = firstPage + i;
    }
  }

  forget(object: string): void {
    for (const slot of this.#objects.get(object)?.values() ?? []) this.#owners[slot] = undefined;
    this.#objects.delete(object);
  }
}
