// Progress ticks for long-running calls.

import { resultWithin } from '../../../base/async/result-within.js';
import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';

/** Yields false once a second while the work runs, then true. Throws if the work fails. */
export async function* untilDone(work: Promise<unknown>, clock: Pick<Clock, 'after'>): AsyncGenerator<boolean> {
  const end = work.then(() => true);
  for (let isDone = false; !isDone; ) {
    isDone = (await resultWithin(clock, limits.progressReportMilliseconds, end)) ?? false;
    yield isDone;
  }
}
