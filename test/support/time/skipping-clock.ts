// A clock that runs with the system's, and that a test can also move ahead.

import { type Clock, systemClock } from '../../../src/base/clock.js';

interface Alarm {
  readonly at: number;
  readonly callback: () => void;
  readonly keepsAlive: boolean | undefined;
  cancel(): void;
}

export class SkippingClock implements Clock {
  #skipped = 0;
  readonly #alarms = new Set<Alarm>();

  now = () => systemClock.now() + this.#skipped;
  monotonic = () => systemClock.monotonic() + this.#skipped;

  after(milliseconds: number, callback: () => void, keepsAlive?: boolean): () => void {
    const alarm = { at: this.monotonic() + milliseconds, callback, keepsAlive, cancel() {} };
    this.#alarms.add(alarm);
    this.#arm(alarm, milliseconds);
    return () => this.#remove(alarm);
  }

  /** Fires the timers that become due, in order, and brings the others closer. */
  skip(milliseconds: number): void {
    this.#skipped += milliseconds;
    const now = this.monotonic();
    for (const alarm of [...this.#alarms].sort((a, b) => a.at - b.at)) {
      if (alarm.at <= now) this.#fire(alarm);
      else if (this.#alarms.has(alarm)) this.#arm(alarm, alarm.at - now);
    }
  }

  #arm(alarm: Alarm, milliseconds: number): void {
    alarm.cancel();
    alarm.cancel = systemClock.after(milliseconds, () => this.#fire(alarm), alarm.keepsAlive);
  }

  #fire(alarm: Alarm): void {
    if (this.#remove(alarm)) alarm.callback();
  }

  #remove(alarm: Alarm): boolean {
    alarm.cancel();
    return this.#alarms.delete(alarm);
  }
}
