// The pace of collection in the background: after each short stretch of work comes a rest several times as long, so that others get most
// of the time. What was waited for counts as work, so the rests grow when others are busy; but only so far that the work comes to its end.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackgroundTime } from '../../base/async/background-time.js';
import { type Clock, sleep } from '../../base/clock.js';
import { limits } from '../../base/limits.js';

export class Throttle {
  readonly #clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly #background: BackgroundTime;
  #workingSince: number;

  constructor(clock: Pick<Clock, 'after' | 'monotonic'>, background: BackgroundTime) {
    this.#clock = clock;
    this.#background = background;
    this.#workingSince = clock.monotonic();
  }

  /** To be awaited every few milliseconds. Mostly this only lets others have a turn of the event loop. */
  async rest(millisecondsMax: number): Promise<void> {
    const worked = this.#clock.monotonic() - this.#workingSince;
    if (worked < limits.backgroundStretchMilliseconds) return nextTurn();
    await sleep(this.#clock, this.#background.restAfter(worked, millisecondsMax));
    this.#workingSince = this.#clock.monotonic();
  }
}
