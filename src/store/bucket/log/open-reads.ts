// Tracks this node's read watermark: the revision at which its oldest open read began. No node deletes an object until
// all watermarks have passed it.

export class OpenReads {
  /** The number of open reads by starting revision, in ascending order. */
  readonly #open = new Map<number, number>();

  constructor(private readonly applied: () => number) {}

  /** Returns the function that ends the read. */
  begin(): () => void {
    const revision = this.applied();
    this.#open.set(revision, (this.#open.get(revision) ?? 0) + 1);
    return () => {
      const left = this.#open.get(revision)! - 1;
      if (left === 0) this.#open.delete(revision);
      else this.#open.set(revision, left);
    };
  }

  /** The earliest revision whose objects may still be read. */
  get oldest(): number {
    const [oldest = this.applied()] = this.#open.keys();
    return oldest;
  }
}
