// Bounds how much work of one kind is under way. What finds no place waits for its turn.

export class Semaphore {
  #free: number;
  readonly #waiting: (() => void)[] = [];
  readonly #underWay = new Set<Promise<unknown>>();

  constructor(count: number) {
    this.#free = count;
  }

  /** Runs the work when there is a place, and settles as it does. */
  run<T>(work: () => Promise<T>): Promise<T> {
    const running = this.#enter()
      .then(work)
      .finally(() => {
        this.#underWay.delete(running);
        this.#leave();
      });
    this.#underWay.add(running);
    return running;
  }

  /** Resolves when nothing is under way, and nothing waits. */
  async settled(): Promise<void> {
    while (this.#underWay.size > 0) await Promise.allSettled(this.#underWay);
  }

  async #enter(): Promise<void> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  #leave(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#free++;
    else next();
  }
}
