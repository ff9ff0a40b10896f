// The time that this thread has had nothing to do.

import { performance } from 'node:perf_hooks';

/** Milliseconds that the event loop has spent waiting for events since it started. */
export function idleMilliseconds(): number {
  return performance.nodeTiming.idleTime;
}
