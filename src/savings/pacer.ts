// Paces conversions and checks, which run on the main thread in steps of about a millisecond. After each slice of a few
// milliseconds the work rests, for a time that depends on its urgency.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackgroundTime } from '../base/async/background-time.js';
import { throwIfCanceled } from '../base/async/interruptible.js';
import { type Clock, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { Pause } from '../store/cas/encoding/encodable-store.js';

/** `idle` shares the time of all background work, `soon` takes up to half of the time, and `now` only yields. */
export type Urgency = 'idle' | 'soon' | 'now';

export class Pacer {
  readonly #stopping = new AbortController();
  #callersCount = 0;

  constructor(
    private readonly clock: Pick<Clock, 'after' | 'monotonic'>,
    private readonly background: BackgroundTime,
  ) {}

  get isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  /** Runs work that a caller waits for. Meanwhile no other work rests either, since it may hold a lock. */
  async hurry<T>(signal: AbortSignal | undefined, work: (pause: Pause) => Promise<T>): Promise<T> {
    this.#callersCount++;
    try {
      return await work(this.pauser('now', signal));
    } finally {
      this.#callersCount--;
    }
  }

  /** Concurrent tasks may share the result. It throws `unavailable` after `stop`, and `canceled` if the signal aborts. */
  pauser(urgency: Urgency, signal?: AbortSignal): Pause {
    const { clock } = this;
    let since = clock.monotonic();
    let resting: Promise<void> | undefined;
    return async () => {
      const worked = clock.monotonic() - since;
      if (worked >= limits.backgroundSliceMilliseconds) {
        resting ??= this.#rest(urgency, worked).then(() => {
          since = clock.monotonic();
          resting = undefined;
        });
      }
      await resting;
      if (this.isStopped) throw new CairnError('unavailable', 'the server is stopping');
      throwIfCanceled(signal);
    };
  }

  #rest(urgency: Urgency, worked: number): Promise<void> {
    if (urgency === 'now' || this.#callersCount > 0) return nextTurn();
    const restMax = limits.backgroundPauseMillisecondsMax;
    const rest = urgency === 'soon' ? Math.min(worked, restMax) : this.background.restAfter(worked, restMax);
    return sleep(this.clock, rest, this.#stopping.signal);
  }

  stop(): void {
    this.#stopping.abort();
  }
}
