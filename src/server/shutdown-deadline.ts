// The one deadline of a shutdown. When it expires, the server disconnects from the metadata engine, the bucket and the upstream.
// The calls that wait for them fail, and the remaining steps do only their local work. To the other side that looks like a crash,
// which loses nothing that was acknowledged.

import type { Clock } from '../base/clock.js';

/** After the drain, all closing steps together wait this long for the metadata engine and the upstream. */
export const shutdownMillisecondsMax = 4000;

export class ShutdownDeadline {
  readonly #expired = new AbortController();

  constructor(private readonly clock: Pick<Clock, 'after'>) {}

  /** Aborted when the deadline expires. */
  get signal(): AbortSignal {
    return this.#expired.signal;
  }

  /** The closing steps begin in at most `delayMilliseconds`. The earliest deadline counts. */
  start(delayMilliseconds: number): void {
    this.clock.after(delayMilliseconds + shutdownMillisecondsMax, () => this.#expired.abort());
  }
}
