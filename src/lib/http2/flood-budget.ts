// A token bucket against frame floods. Each unproductive frame (cheap for the peer to send, but work for the server)
// costs a token. Time, outgoing DATA frames and complete responses refill the bucket, so a well-behaved peer never empties it.

import type { Clock } from '../../base/clock.js';
import { ConnectionError, errorCodes } from './protocol.js';

/** The token bucket's capacity, its refill per second, and its refill per DATA frame or complete response. */
export const floodTokensCountMax = 10_000;
export const floodTokensPerSecond = 1000;
const floodTokensPerRefill = 4;

export class FloodBudget {
  readonly #clock: Pick<Clock, 'monotonic'>;
  #tokens: number = floodTokensCountMax;
  #countedAt: number;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
    this.#countedAt = clock.monotonic();
  }

  /** Takes a token. Throws ENHANCE_YOUR_CALM if none is left. */
  spend(): void {
    this.#tokens -= 1;
    if (this.#tokens < 0) this.#recover();
    if (this.#tokens < 0) throw new ConnectionError(errorCodes.enhanceYourCalm, 'too many unproductive frames');
  }

  /**
   * Call for each DATA frame sent, and for each complete response. Some peers respond to DATA with a WINDOW_UPDATE and a PING,
   * to estimate bandwidth. grpcio sends a small WINDOW_UPDATE with each call, and a RST_STREAM after an early response.
   */
  refill(): void {
    if (this.#tokens < floodTokensCountMax) this.#tokens += floodTokensPerRefill;
  }

  #recover(): void {
    const now = this.#clock.monotonic();
    const recovered = ((now - this.#countedAt) / 1000) * floodTokensPerSecond;
    this.#countedAt = now;
    this.#tokens = Math.min(floodTokensCountMax, this.#tokens + recovered);
  }
}
