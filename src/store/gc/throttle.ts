// Throttles background GC by duty cycle: each short stretch of work is followed by a pause several times as long. Time
// spent waiting counts as work, so the pauses grow under load, up to a maximum that lets the run finish.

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

  /** Await this every few milliseconds. Most calls only yield to the event loop. */
  async pause(millisecondsMax: number): Promise<void> {
    const worked = this.#clock.monotonic() - this.#workingSince;
    if (worked < limits.backgroundSliceMilliseconds) return nextTurn();
    await sleep(this.#clock, this.#background.restAfter(worked, millisecondsMax));
    this.#workingSince = this.#clock.monotonic();
  }
}
