// Which objects may still be read here: those that were named when the oldest open blob was opened, or later. Nobody deletes an object
// before all nodes are past it.

export class OpenReads {
  readonly #applied: () => number;
  /** How many blobs are open, by the revision at which they were opened, in the order of revisions. */
  readonly #open = new Map<number, number>();

  constructor(applied: () => number) {
    this.#applied = applied;
  }

  /** Returns the function that ends the read. */
  begin(): () => void {
    const revision = this.#applied();
    this.#open.set(revision, (this.#open.get(revision) ?? 0) + 1);
    return () => {
      const left = this.#open.get(revision)! - 1;
      if (left === 0) this.#open.delete(revision);
      else this.#open.set(revision, left);
    };
  }

  /** The earliest revision whose objects may still be read. */
  get oldest(): number {
    const [oldest = this.#applied()] = this.#open.keys();
    return oldest;
  }
}
