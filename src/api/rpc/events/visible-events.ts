// Selects the events that a caller may see. One that can read only some namespaces sees those of their files and streams.

import { create } from '@bufbuild/protobuf';
import { errorCode } from '../../../base/errors.js';
import { isWithin } from '../../../base/names/namespace.js';
import { ChangeType, type Event, FileEventSchema } from '../../../gen/cairn/v1/event_service_pb.js';
import { decodeFileRow, fileKeys } from '../../../names/file/file-rows.js';
import type { EventSourceDeps, SourcedEvent } from './event-source.js';

/**
 * Returns the event as the caller sees it, if at all. A file that has moved out of the caller's namespaces appears as deleted.
 * `within` is undefined for a caller that can read everything.
 */
export async function visibleEvent(
  { kv }: Pick<EventSourceDeps, 'kv'>,
  within: readonly string[] | undefined,
  { event, mayBeMove }: SourcedEvent,
): Promise<Event | undefined> {
  if (within === undefined) return event;
  const { payload, eventId } = event;
  if (payload.case === 'stream') return isWithin(within, payload.value.streamKey) ? event : undefined;
  if (payload.case !== 'file' || payload.value.file === undefined) return undefined;
  const { fileId, name } = payload.value.file;
  if (name !== '' && isWithin(within, name)) return event;
  // The event of a deletion has only the id.
  const mayHaveLeft = name === '' || mayBeMove;
  const before = mayHaveLeft ? await nameBefore(kv, fileId, Number.parseInt(eventId, 10)) : undefined;
  if (before === undefined || !isWithin(within, before)) return undefined;
  if (name === '') return event;
  const value = create(FileEventSchema, { type: ChangeType.DELETED, file: { fileId } });
  return { ...event, payload: { case: 'file', value } };
}

async function nameBefore(kv: EventSourceDeps['kv'], fileId: string, revision: number): Promise<string | undefined> {
  try {
    const [item] = (await kv.range({ start: fileKeys.byId(fileId) }, { revision: revision - 1 })).items;
    return item && decodeFileRow(item.value).name;
  } catch (error) {
    // A compacted revision fails the stream, as it would fail a watch. Any client can send an event with a bad id.
    if (errorCode(error) === 'invalid_argument') return undefined;
    throw error;
  }
}
