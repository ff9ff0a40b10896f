// Coalesces requests: one batch runs at a time, and the requests that arrive meanwhile form the next ones. The queue has
// no limit of its own, since each entry belongs to a caller that waits for it.

export interface Queued<Request, Result> {
  readonly request: Request;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

export interface BatcherOptions<Request, Result> {
  /** Chooses the next batch, at least one entry, from the queue. */
  select(queue: readonly Queued<Request, Result>[]): readonly Queued<Request, Result>[];
  /** Settles each entry, now or later. If it throws, the batcher rejects the entries that are not settled yet. */
  run(batch: readonly Queued<Request, Result>[]): Promise<void>;
  /** Delays the first batch after an idle time, so that concurrent requests can join it. By default, for one microtask. */
  readonly schedule?: (start: () => void) => void;
}

export class Batcher<Request, Result> {
  #queue: Queued<Request, Result>[] = [];
  #running: Promise<void> | undefined;

  constructor(private readonly options: BatcherOptions<Request, Result>) {}

  add(request: Request): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ request, resolve, reject });
      this.#running ??= this.#runAll();
    });
  }

  /** Resolves when the queue is empty and no batch is running. */
  async idle(): Promise<void> {
    await this.#running;
  }

  async #runAll(): Promise<void> {
    const { select, run, schedule } = this.options;
    await (schedule && new Promise<void>((start) => schedule(start)));
    while (this.#queue.length > 0) {
      const batch = select(this.#queue);
      const selected = new Set(batch);
      this.#queue = this.#queue.filter((entry) => !selected.has(entry));
      try {
        await run(batch);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    // No `await` may come between the last check of the queue and this line: a request added there would never run.
    this.#running = undefined;
  }
}
