// How fast something goes on, over the last few seconds, and so how long it will take.

const windowMilliseconds = 8000;

export class Rate {
  #samples: { readonly time: number; readonly value: number }[] = [];

  /** Tells the whole value so far. Times only grow. */
  add(time: number, value: number): void {
    this.#samples.push({ time, value });
    while (this.#samples.length > 2 && this.#samples[1]!.time < time - windowMilliseconds) this.#samples.shift();
  }

  /** Forgets what was before a pause. */
  reset(): void {
    this.#samples = [];
  }

  /** Undefined before it can be told. */
  get perSecond(): number | undefined {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    if (first === undefined || last === undefined || last.time - first.time < 500) return undefined;
    return (1000 * (last.value - first.value)) / (last.time - first.time);
  }
}
