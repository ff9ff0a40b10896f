// Limits the bytes per second that a rebalance transfers.

import { Semaphore } from '../../../base/async/semaphore.js';
import { type Clock, sleep } from '../../../base/clock.js';

/** How quickly a throttled move picks up a changed rate limit. */
export const rateLimiterCheckMilliseconds = 1000;

export class RateLimiter {
  readonly #lock = new Semaphore(1);
  /** Bytes that were granted in advance of the rate, as of `#countedAt`. */
  #debtBytes = 0;
  #countedAt = 0;

  /** An undefined rate means no limit. A new rate also applies to callers that are already waiting. */
  constructor(
    private readonly clock: Pick<Clock, 'after' | 'monotonic'>,
    private readonly bytesPerSecond: () => number | undefined,
  ) {}

  /** Resolves when this many more bytes may be transferred, or when the signal aborts. */
  take(bytes: number, signal?: AbortSignal): Promise<void> {
    return this.#lock.run(async () => {
      while (!signal?.aborted) {
        const rate = this.bytesPerSecond();
        const now = this.clock.monotonic();
        const paidBytes = rate === undefined ? this.#debtBytes : (rate * (now - this.#countedAt)) / 1000;
        this.#debtBytes = Math.max(0, this.#debtBytes - paidBytes);
        this.#countedAt = now;
        if (rate === undefined) return;
        if (this.#debtBytes < 1) {
          this.#debtBytes += bytes;
          return;
        }
        await sleep(
          this.clock,
          Math.min(Math.ceil((1000 * this.#debtBytes) / rate), rateLimiterCheckMilliseconds),
          signal,
        );
      }
    });
  }
}
