// A clock for simulations: its time passes as fast as the event loop turns, however long real work takes.

import type { Clock } from '../../../src/base/clock.js';

export class TurnClock implements Clock {
  readonly #milliseconds: number;
  readonly #alarms = new Set<{ readonly at: number; readonly callback: () => void }>();
  #now = 1_700_000_000_000;
  #isStopped = false;

  /** So many pass in each turn, but none while `isBusy`. */
  constructor(milliseconds: number, isBusy = () => false) {
    this.#milliseconds = milliseconds;
    const turn = () => {
      if (this.#isStopped) return;
      if (!isBusy()) this.#now += this.#milliseconds;
      for (const alarm of this.#alarms) {
        if (alarm.at <= this.#now && this.#alarms.delete(alarm)) alarm.callback();
      }
      setImmediate(turn);
    };
    setImmediate(turn);
  }

  now = () => this.#now;
  monotonic = () => this.#now;

  after(milliseconds: number, callback: () => void): () => void {
    const alarm = { at: this.#now + milliseconds, callback };
    this.#alarms.add(alarm);
    return () => this.#alarms.delete(alarm);
  }

  stop(): void {
    this.#isStopped = true;
  }
}
