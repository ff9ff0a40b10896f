// Progress ticks for long-running calls.

import { type Clock, sleep } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';

/** Yields false once a second while the work runs, then true. Throws if the work fails. */
export async function* untilDone(work: Promise<unknown>, clock: Pick<Clock, 'after'>): AsyncGenerator<boolean> {
  const end = work.then(() => true);
  for (let isDone = false; !isDone; ) {
    isDone = await Promise.race([end, sleep(clock, limits.progressReportMilliseconds).then(() => false)]);
    yield isDone;
  }
}
