// A mutex per name. Tasks with the same name run one at a time, in call order; different names run concurrently.

export class NameLocks {
  /** The most recently queued task for each name. */
  readonly #last = new Map<string, Promise<unknown>>();

  isHeld(name: string): boolean {
    return this.#last.has(name);
  }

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
