// Throttles all background work to one shared fraction of wall time. After working, a task pauses for a multiple of
// that time. Pauses queue up behind each other, so concurrent tasks together get no more time than one would. The
// queue has a limit, so a task that never ends cannot postpone the others without bound.

import type { Clock } from '../clock.js';
import { taskLimits } from '../limits/task.js';

/** The most rest that all tasks together can owe. It bounds the time for which one can delay another. */
export const backgroundRestMillisecondsMax = 2000;

export class BackgroundTime {
  /** The time at which the pauses for all work so far end. */
  #restedAt = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /** Returns the milliseconds to pause after `worked` milliseconds of work, at most `restMax`. */
  restAfter(worked: number, restMax = Number.POSITIVE_INFINITY): number {
    const now = this.clock.monotonic();
    const restedAt = Math.max(now, this.#restedAt) + Math.min(restMax, (taskLimits.backgroundTimeDivisor - 1) * worked);
    this.#restedAt = Math.min(restedAt, now + backgroundRestMillisecondsMax);
    return Math.min(restMax, this.#restedAt - now);
  }
}
