// Events, and now and then how far they are. The metadata remembers its changes for minutes: a caller who is cut off after a long silence
// could not go on behind the last event.

import { backoff } from '../../../base/async/backoff.js';
import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import type { Random } from '../../../base/random.js';
import type { Event } from '../../../gen/cairn/v1/event_service_pb.js';
import { type EventPlace, type EventSourceDeps, eventsFrom, sendMark } from './event-source.js';

export interface PlacedEventsDeps extends EventSourceDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/** An event, or the id that a caller who is cut off goes on behind. */
export type PlacedEvent = { readonly event: Event } | { readonly afterEventId: string };

/** What `eventsFrom` tells. First of all comes the place where it begins, so that the caller knows that it has begun. */
export async function* placedEvents(
  deps: PlacedEventsDeps,
  place: EventPlace,
  signal: AbortSignal,
  mark?: string,
): AsyncGenerator<PlacedEvent> {
  yield { afterEventId: place.index < 0 ? `${place.revision}` : `${place.revision}.${place.index}` };
  let cancel = () => {};
  // Of many who watch, one is the first to send a mark, and all others wait anew when they see it.
  const markLater = () => {
    cancel();
    cancel = deps.clock.after(backoff(0, limits.eventMarkMilliseconds, deps.random), () => {
      // Where nothing can be written now, the next mark may succeed.
      sendMark(deps).catch(() => {});
      markLater();
    });
  };
  markLater();
  try {
    for await (const event of eventsFrom(deps, place, signal, mark)) {
      if (event.payload.case !== undefined) {
        yield { event };
      } else if (event.nodeId === '') {
        markLater();
        yield { afterEventId: event.eventId };
      }
    }
  } finally {
    cancel();
  }
}
