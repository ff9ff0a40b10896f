// Interleaves events with periodic progress reports. The metadata keeps its history only for minutes, so after a long
// quiet period a client could not resume from its last event.

import { backoff } from '../../../base/async/backoff.js';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import type { Random } from '../../../base/random.js';
import type { Event } from '../../../gen/cairn/v1/event_service_pb.js';
import type { EventPosition, EventPositionDeps } from './event-position.js';
import { type EventSourceDeps, eventsFrom, sendMark } from './event-source.js';
import { visibleEvent } from './visible-events.js';

/** Delay before event watchers are sent their current position. Far below `kvHistoryMilliseconds`. */
export const eventMarkMilliseconds = { first: 60_000, most: 60_000 } as const;

export interface EventProgressDeps extends EventSourceDeps, Pick<EventPositionDeps, 'readable'> {
  readonly clock: Clock;
  readonly random: Random;
}

/** An event, or the position at which a disconnected client should resume. */
export type EventOrProgress = { readonly event: Event } | { readonly afterEventId: string; readonly resumeTag: string };

/**
 * Wraps `eventsFrom`. The first item is the starting position, which confirms that the watch has begun. Throws `unavailable`
 * once the caller's namespaces have changed. A client that then resumes with its tag is told to reload.
 */
export async function* eventsWithProgress(
  deps: EventProgressDeps,
  position: EventPosition,
  signal: AbortSignal,
  mark?: string,
): AsyncGenerator<EventOrProgress> {
  const { revision, index, within, stateTag, changeTag } = position;
  yield { afterEventId: index < 0 ? `${revision}` : `${revision}.${index}`, resumeTag: stateTag + changeTag };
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
    for await (const sourced of eventsFrom(deps, position, signal, mark)) {
      const { event } = sourced;
      if (JSON.stringify(deps.readable()) !== JSON.stringify(within))
        throw new CairnError('unavailable', "the caller's namespaces have changed");
      if (event.payload.case !== undefined) {
        const visible = await visibleEvent(deps, within, sourced);
        if (visible !== undefined) yield { event: visible };
      } else if (event.nodeId === '') {
        markLater();
        yield { afterEventId: event.eventId, resumeTag: event.resumeTag };
      }
    }
  } finally {
    cancel();
  }
}
