// SyncEvents: what the caller sends goes to everybody else, and what others do comes to the caller.

import { CairnError } from '../../../base/errors.js';
import { uniqueName } from '../../../base/random.js';
import type { Event, SyncEventsRequest } from '../../../gen/cairn/v1/event_service_pb.js';
import { untilAborted } from '../call/until-aborted.js';
import { placeBehind, sendEvent, sendMark } from './event-source.js';
import { type PlacedEventsDeps, placedEvents } from './placed-events.js';

export async function* syncEvents(
  deps: PlacedEventsDeps,
  requests: AsyncIterable<SyncEventsRequest>,
  signal: AbortSignal,
) {
  const incoming = untilAborted(requests, signal);
  const first = await incoming.next();
  if (first.done) return;
  const { nodeId, afterEventId, event: firstEvent } = first.value;
  if (nodeId === '') throw new CairnError('invalid_argument', 'the first message says who calls, in node_id');
  const place = await placeBehind(deps, afterEventId);
  const mark = uniqueName(deps.random);

  const failed = new AbortController();
  const send = async (event: Event | undefined) => event && (await sendEvent(deps, { ...event, nodeId }));
  const sending = (async () => {
    await send(firstEvent);
    for await (const { event } of incoming) await send(event);
    await sendMark(deps, mark);
  })().catch((error: unknown) => failed.abort(error));
  try {
    for await (const told of placedEvents(deps, place, AbortSignal.any([signal, failed.signal]), mark)) {
      if (!('event' in told) || told.event.nodeId !== nodeId) yield told;
    }
  } catch (error) {
    throw failed.signal.aborted ? failed.signal.reason : error;
  } finally {
    await incoming.return?.();
    await sending;
  }
}
