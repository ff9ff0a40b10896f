// Measures throughput over a sliding window, to estimate the remaining time.

const windowMilliseconds = 8000;

export class Rate {
  #samples: { readonly time: number; readonly value: number }[] = [];

  /** Records the cumulative total. `time` must be monotonic. */
  add(time: number, value: number): void {
    this.#samples.push({ time, value });
    while (this.#samples.length > 2 && this.#samples[1]!.time < time - windowMilliseconds) this.#samples.shift();
  }

  /** Discards the samples, for example after a pause. */
  reset(): void {
    this.#samples = [];
  }

  /** Undefined until the samples span half a second. */
  get perSecond(): number | undefined {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    if (first === undefined || last === undefined || last.time - first.time < 500) return undefined;
    return (1000 * (last.value - first.value)) / (last.time - first.time);
  }
}
