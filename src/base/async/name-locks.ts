// Runs the work for each name one after the other, in the order of the calls. Work for different names runs at the same time.

export class NameLocks {
  /** For each name, the work that was asked for last. */
  readonly #last = new Map<string, Promise<unknown>>();

  async hold<T>(name: string, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(name);
    const held = before === undefined ? work() : before.then(work, work);
    this.#last.set(name, held);
    try {
      return await held;
    } finally {
      if (this.#last.get(name) === held) this.#last.delete(name);
    }
  }
}
