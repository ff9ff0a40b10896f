// Lets concurrent callers with the same key share one run of a task. Neither a result nor a failure is kept.

export class SingleFlight<Result> {
  readonly #running = new Map<string | number, Promise<Result>>();

  run(key: string | number, task: () => Promise<Result>): Promise<Result> {
    const shared = this.#running.get(key);
    if (shared !== undefined) return shared;
    const running = task().finally(() => {
      if (this.#running.get(key) === running) this.#running.delete(key);
    });
    this.#running.set(key, running);
    return running;
  }

  /** The run that a caller with this key would join now. Starts none. */
  inFlight(key: string | number): Promise<Result> | undefined {
    return this.#running.get(key);
  }

  /** Makes later callers start new runs. The runs in flight continue for their callers. */
  forgetAll(): void {
    this.#running.clear();
  }
}
