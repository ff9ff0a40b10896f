// Runs tasks in the background with bounded concurrency. After the first failure it starts no more.

import { Semaphore } from './semaphore.js';

export class TaskGroup {
  readonly #semaphore: Semaphore;
  #failure: { readonly error: unknown } | undefined;

  constructor(permits: number) {
    this.#semaphore = new Semaphore(permits);
  }

  /** Resolves when the task has started, which gives the caller backpressure. Rejects if an earlier task has failed. */
  start(task: () => Promise<void>, permits = 1): Promise<void> {
    return new Promise((resolve, reject) => {
      void this.#semaphore.run(async () => {
        if (this.#failure !== undefined) return reject(this.#failure.error);
        resolve();
        try {
          await task();
        } catch (error) {
          this.#failure ??= { error };
        }
      }, permits);
    });
  }

  /** Resolves when all tasks have ended; rejects with the first failure. */
  async drain(): Promise<void> {
    await this.#semaphore.settled();
    if (this.#failure !== undefined) throw this.#failure.error;
  }
}
