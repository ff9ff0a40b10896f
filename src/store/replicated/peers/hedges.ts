// When a second node is asked because the first is slow. That helps against a node that stalls, and would make it worse when all are
// slow because there is too much to do: so hedges are a small share of all reads.

import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';

export class Hedges {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>;
  /** Hedges that may be begun now. */
  #tokens: number = limits.hedgesCountMax;
  #usualMilliseconds: number = limits.hedgeMilliseconds.least;

  constructor(clock: Pick<Clock, 'after' | 'monotonic'>) {
    this.#clock = clock;
  }

  /** Calls back when the read that begins now takes much longer than others, if there may be a hedge then. */
  after(callback: () => void): () => void {
    const { least, most, factor } = limits.hedgeMilliseconds;
    const milliseconds = Math.min(Math.max(factor * this.#usualMilliseconds, least), most);
    return this.#clock.after(milliseconds, () => {
      if (this.#tokens < 1) return;
      this.#tokens--;
      callback();
    });
  }

  /** Measures a read from another node. */
  async measure<T>(read: () => Promise<T>): Promise<T> {
    const began = this.#clock.monotonic();
    const answer = await read();
    this.#usualMilliseconds += (this.#clock.monotonic() - began - this.#usualMilliseconds) / 16;
    this.#tokens = Math.min(this.#tokens + 1 / limits.readsPerHedge, limits.hedgesCountMax);
    return answer;
  }
}
