// Progress ticks for long-running calls.

import { resultWithin } from '../../../base/async/result-within.js';
import type { Clock } from '../../../base/clock.js';
import { callLimits } from '../../../base/limits/call.js';

/** Yields false once a second while the work runs, then true. Throws if the work fails. */
export async function* untilDone(work: Promise<unknown>, clock: Pick<Clock, 'after'>): AsyncGenerator<boolean> {
  const end = work.then(() => true);
  for (let isDone = false; !isDone;) {
    isDone = (await resultWithin(clock, callLimits.progressReportMilliseconds, end)) ?? false;
    yield isDone;
  }
}
