// Closes what was opened one after the other: the last first, and the others also when one of them cannot be closed.

export class Closers {
  readonly #steps: (() => Promise<void> | void)[] = [];

  /** To be called as soon as something is open, with what closes it. */
  add(close: () => Promise<void> | void): void {
    this.#steps.push(close);
  }

  /** Reserves this position in the order for something that is opened later. */
  reserve(): Closers {
    const later = new Closers();
    this.add(() => later.close());
    return later;
  }

  /** Rejects with the first failure when everything has been closed. Closes nothing twice. */
  async close(): Promise<void> {
    const failures: unknown[] = [];
    for (const close of this.#steps.splice(0).reverse()) {
      try {
        await close();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }
}
