// A map by id for objects that live briefly, such as calls in flight. A `Map` would keep them from dying young: V8
// replaces its table every few deletions, and an old table points to its values and to the next table. Once one table is
// in the old generation, every object that was in flight during a replacement follows it there. Here the tables hold only
// numbers.

export class TransientMap<T> {
  readonly #slotOf = new Map<number, number>();
  #slots: (T | undefined)[] = [];
  #free: number[] = [];

  get size(): number {
    return this.#slotOf.size;
  }

  get(id: number): T | undefined {
    const slot = this.#slotOf.get(id);
    return slot === undefined ? undefined : this.#slots[slot];
  }

  set(id: number, value: T): void {
    const slot = this.#slotOf.get(id) ?? this.#free.pop() ?? this.#slots.length;
    this.#slotOf.set(id, slot);
    this.#slots[slot] = value;
  }

  delete(id: number): boolean {
    const slot = this.#slotOf.get(id);
    if (slot === undefined) return false;
    this.#slots[slot] = undefined;
    this.#free.push(slot);
    return this.#slotOf.delete(id);
  }

  clear(): void {
    this.#slotOf.clear();
    this.#slots = [];
    this.#free = [];
  }

  /** In the order of insertion. As with a `Map`, the iteration sees changes. */
  ids(): IterableIterator<number> {
    return this.#slotOf.keys();
  }

  *values(): IterableIterator<T> {
    for (const slot of this.#slotOf.values()) yield this.#slots[slot]!;
  }
}
