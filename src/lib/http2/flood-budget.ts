// Bounds what a peer may ask of us for nothing: frames that are cheap to send, cost us work, and bring nobody further. Each
// spends some of our patience, which comes back with time, and with what we send. Who behaves never notices.

import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import { ConnectionError, errorCodes } from './protocol.js';

export class FloodBudget {
  readonly #clock: Pick<Clock, 'monotonic'>;
  #left: number = limits.floodTokensCountMax;
  #countedAt: number;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
    this.#countedAt = clock.monotonic();
  }

  /** `enhanceYourCalm` when it is used up. */
  spend(): void {
    this.#left -= 1;
    if (this.#left < 0) this.#recover();
    if (this.#left < 0) throw new ConnectionError(errorCodes.enhanceYourCalm, 'too many frames that bring nothing');
  }

  /** To be called for each frame of data that we send. Some peers answer it with a wider window and a ping, to measure. */
  regain(): void {
    if (this.#left < limits.floodTokensCountMax) this.#left += limits.floodTokensPerDataFrame;
  }

  #recover(): void {
    const now = this.#clock.monotonic();
    const recovered = ((now - this.#countedAt) / 1000) * limits.floodTokensPerSecond;
    this.#countedAt = now;
    this.#left = Math.min(limits.floodTokensCountMax, this.#left + recovered);
  }
}
