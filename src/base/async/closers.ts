// A stack of cleanup functions. They run one at a time in reverse order, and a failure does not skip the rest.

export class Closers {
  readonly #steps: (() => Promise<void> | void)[] = [];

  /** Call this as soon as a resource is open. */
  add(close: () => Promise<void> | void): void {
    this.#steps.push(close);
  }

  /** Reserves this position in the order for something that is opened later. */
  reserve(): Closers {
    const later = new Closers();
    this.add(() => later.close());
    return later;
  }

  /** Runs each function at most once. Rejects with the first failure, after all have run. */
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

/** Runs a sequence of steps that open resources. If one fails, closes what the earlier ones have added. */
export async function closingOnFailure<T>(open: (closers: Closers) => Promise<T>): Promise<T> {
  const closers = new Closers();
  try {
    return await open(closers);
  } catch (error) {
    await closers.close().catch(() => {});
    throw error;
  }
}
