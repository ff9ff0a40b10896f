// Prints lines in index order, although they complete out of order.

export class OrderedLines {
  readonly #known = new Map<number, string | undefined>();
  #next = 0;

  constructor(private readonly print: (line: string) => void) {}

  /** `index` counts from 0. An undefined `line` prints nothing. */
  settle(index: number, line: string | undefined): void {
    this.#known.set(index, line);
    while (this.#known.has(this.#next)) {
      const ready = this.#known.get(this.#next);
      this.#known.delete(this.#next++);
      if (ready !== undefined) this.print(ready);
    }
  }
}
