// A counting semaphore: limits how many tasks run concurrently. The others wait in first-in, first-out order.

export class Semaphore {
  #permits: number;
  readonly #waiting: (() => void)[] = [];
  readonly #inFlight = new Set<Promise<unknown>>();

  constructor(permits: number) {
    this.#permits = permits;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** Runs the task once a permit is free, and settles with its outcome. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const running = this.#acquire()
      .then(task)
      .finally(() => {
        this.#inFlight.delete(running);
        this.#release();
      });
    this.#inFlight.add(running);
    return running;
  }

  /** Resolves when no task is running or waiting. */
  async settled(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.allSettled(this.#inFlight);
  }

  async #acquire(): Promise<void> {
    if (this.#permits > 0) this.#permits--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  #release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#permits++;
    else next();
  }
}
