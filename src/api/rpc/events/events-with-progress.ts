// Interleaves events with periodic progress reports. The metadata keeps its history only for minutes, so after a long
// quiet period a client could not resume from its last event.

import { backoff } from '../../../base/async/backoff.js';
import type { Clock } from '../../../base/clock.js';
import type { Within } from '../../../base/names/namespace.js';
import type { Random } from '../../../base/random.js';
import type { Event } from '../../../gen/cairn/v1/event_service_pb.js';
import { type EventPosition, type EventSourceDeps, eventsFrom, sendMark } from './event-source.js';
import { isVisible } from './visible-events.js';

/** Delay before event watchers are sent their current position. Far below `kvHistoryMilliseconds`. */
export const eventMarkMilliseconds = { first: 60_000, most: 60_000 } as const;

export interface EventProgressDeps extends EventSourceDeps, Within {
  readonly clock: Clock;
  readonly random: Random;
}

/** An event, or the id after which a disconnected client should resume. */
export type EventOrProgress = { readonly event: Event } | { readonly afterEventId: string };

/** Wraps `eventsFrom`. The first item is the starting position, which confirms that the watch has begun. */
export async function* eventsWithProgress(
  deps: EventProgressDeps,
  position: EventPosition,
  signal: AbortSignal,
  mark?: string,
): AsyncGenerator<EventOrProgress> {
  yield { afterEventId: position.index < 0 ? `${position.revision}` : `${position.revision}.${position.index}` };
  let cancel = () => {};
  // The delay is jittered: one watcher writes a marker first, and the others restart their timers when they see it.
  const markLater = () => {
    cancel();
    cancel = deps.clock.after(backoff(0, eventMarkMilliseconds, deps.random), () => {
      // If the write fails, the next marker may succeed.
      sendMark(deps).catch(() => {});
      markLater();
    });
  };
  markLater();
  try {
    for await (const event of eventsFrom(deps, position, signal, mark)) {
      if (event.payload.case !== undefined) {
        if (await isVisible(deps, deps.within, event)) yield { event };
      } else if (event.nodeId === '') {
        markLater();
        yield { afterEventId: event.eventId };
      }
    }
  } finally {
    cancel();
  }
}
