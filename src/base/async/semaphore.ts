// A counting semaphore: limits how many tasks run concurrently. The others wait in first-in, first-out order.

export class Semaphore {
  #permits: number;
  readonly #waiting: { readonly permits: number; resolve(): void }[] = [];
  readonly #inFlight = new Set<Promise<unknown>>();

  constructor(permits: number) {
    this.#permits = permits;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** Runs the task once its permits are free, and settles with its outcome. They must not exceed the total. */
  run<T>(task: () => Promise<T>, permits = 1): Promise<T> {
    const running = this.#acquire(permits)
      .then(task)
      .finally(() => {
        this.#inFlight.delete(running);
        this.#release(permits);
      });
    this.#inFlight.add(running);
    return running;
  }

  /** Resolves when no task is running or waiting. */
  async settled(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.allSettled(this.#inFlight);
  }

  async #acquire(permits: number): Promise<void> {
    if (this.#waiting.length === 0 && this.#permits >= permits) this.#permits -= permits;
    else await new Promise<void>((resolve) => this.#waiting.push({ permits, resolve }));
  }

  #release(permits: number): void {
    this.#permits += permits;
    while (this.#waiting.length > 0 && this.#waiting[0]!.permits <= this.#permits) {
      const next = this.#waiting.shift()!;
      this.#permits -= next.permits;
      next.resolve();
    }
  }
}
