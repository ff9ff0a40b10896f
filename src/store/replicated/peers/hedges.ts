// The policy for hedged reads: when to send a slow read to a second replica. Hedging masks a stalled node but amplifies
// an overload, so a token bucket limits hedges to a small fraction of all reads.

import type { Clock } from '../../../base/clock.js';

/** A read is hedged once it takes `factor` times the usual latency, within these bounds. */
const hedgeMilliseconds = { factor: 4, least: 20, most: 1000 } as const;
/** Token bucket for hedged reads: its capacity, and the number of reads that earn one token. */
const hedgesCountMax = 10;
const readsPerHedge = 20;

export class Hedges {
  #tokens: number = hedgesCountMax;
  #usualMilliseconds: number = hedgeMilliseconds.least;

  constructor(private readonly clock: Pick<Clock, 'after' | 'monotonic'>) {}

  /** Calls back after a multiple of the average latency, if a token is available. Returns a cancel function. */
  after(callback: () => void): () => void {
    const { least, most, factor } = hedgeMilliseconds;
    const milliseconds = Math.min(Math.max(factor * this.#usualMilliseconds, least), most);
    return this.clock.after(milliseconds, () => {
      if (this.#tokens < 1) return;
      this.#tokens--;
      callback();
    });
  }

  /** Runs a remote read, adds its latency to the moving average, and refills the token bucket. */
  async measure<T>(read: () => Promise<T>): Promise<T> {
    const began = this.clock.monotonic();
    const result = await read();
    this.#usualMilliseconds += (this.clock.monotonic() - began - this.#usualMilliseconds) / 16;
    this.#tokens = Math.min(this.#tokens + 1 / readsPerHedge, hedgesCountMax);
    return result;
  }
}
