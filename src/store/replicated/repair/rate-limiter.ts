// Limits what a rebalance moves to a number of bytes a second.

import { Semaphore } from '../../../base/async/semaphore.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';

export class RateLimiter {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly #bytesPerSecond: () => number | undefined;
  readonly #turns = new Semaphore(1);
  /** Bytes that were allowed and not paid for yet, as of `#countedAt`. */
  #debtBytes = 0;
  #countedAt = 0;

  /** Without a rate there is no limit. A new rate also applies to the callers that wait already. */
  constructor(clock: Pick<Clock, 'after' | 'monotonic'>, bytesPerSecond: () => number | undefined) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** Resolves when so many bytes more may be moved, or the signal is raised. */
  take(bytes: number, signal?: AbortSignal): Promise<void> {
    return this.#turns.run(async () => {
      while (!signal?.aborted) {
        const rate = this.#bytesPerSecond();
        const now = this.#clock.monotonic();
        const paidBytes = rate === undefined ? this.#debtBytes : (rate * (now - this.#countedAt)) / 1000;
        this.#debtBytes = Math.max(0, this.#debtBytes - paidBytes);
        this.#countedAt = now;
        if (rate === undefined) return;
        if (this.#debtBytes < 1) {
          this.#debtBytes += bytes;
          return;
        }
        await sleep(
          this.#clock,
          Math.min(Math.ceil((1000 * this.#debtBytes) / rate), limits.rateLimiterCheckMilliseconds),
          signal,
        );
      }
    });
  }
}
