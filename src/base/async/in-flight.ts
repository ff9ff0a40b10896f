// The calls that have begun and not ended, so that their owner can wait for them before it closes.

export class InFlight {
  readonly #calls = new Set<Promise<unknown>>();

  /** Settles like `call`. */
  async track<T>(call: Promise<T>): Promise<T> {
    this.#calls.add(call);
    try {
      return await call;
    } finally {
      this.#calls.delete(call);
    }
  }

  /** Resolves when the calls that are in flight now have ended, however they end. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#calls);
  }
}
