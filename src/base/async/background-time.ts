// The small part of the time that all work in the background has together. Whoever has worked rests several times as long, and behind
// the rests of others: so two at once take no more than one.

import type { Clock } from '../clock.js';
import { limits } from '../limits.js';

export class BackgroundTime {
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** When the rests for all work until now are over. */
  #restedAt = 0;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  /** Milliseconds to rest after so many of work, but at most `restMax`. */
  restAfter(worked: number, restMax = Number.POSITIVE_INFINITY): number {
    const now = this.#clock.monotonic();
    this.#restedAt = Math.max(now, this.#restedAt) + Math.min(restMax, (limits.backgroundTimeDivisor - 1) * worked);
    return Math.min(restMax, this.#restedAt - now);
  }
}
