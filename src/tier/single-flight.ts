// Lets concurrent callers with the same key share one run of a task.

export class SingleFlight<Result> {
  readonly #running = new Map<string, Promise<Result>>();

  run(key: string, task: () => Promise<Result>): Promise<Result> {
    const running = this.#running.get(key) ?? task().finally(() => this.#running.delete(key));
    this.#running.set(key, running);
    return running;
  }
}
