// Selects the events that a caller may see. One that can read only some namespaces sees those of their files and streams.

import { errorCode } from '../../../base/errors.js';
import { isWithin } from '../../../base/names/namespace.js';
import type { Event } from '../../../gen/cairn/v1/event_service_pb.js';
import { decodeFileRow, fileKeys } from '../../../names/file/file-rows.js';
import type { EventSourceDeps } from './event-source.js';

/** `within` is undefined for a caller that can read everything. */
export async function isVisible(
  { kv }: Pick<EventSourceDeps, 'kv'>,
  within: readonly string[] | undefined,
  { payload, eventId }: Event,
): Promise<boolean> {
  if (within === undefined) return true;
  if (payload.case === 'stream') return isWithin(within, payload.value.streamKey);
  if (payload.case !== 'file' || payload.value.file === undefined) return false;
  const { fileId, name } = payload.value.file;
  if (name !== '') return isWithin(within, name);
  // The event of a deletion has only the id, so the name comes from the revision before.
  try {
    const [item] = (await kv.range({ start: fileKeys.byId(fileId) }, { revision: Number.parseInt(eventId, 10) - 1 }))
      .items;
    return item !== undefined && isWithin(within, decodeFileRow(item.value).name);
  } catch (error) {
    // A compacted revision fails the stream, as it would fail a watch. Any client can send an event with a bad id.
    if (errorCode(error) === 'invalid_argument') return false;
    throw error;
  }
}
