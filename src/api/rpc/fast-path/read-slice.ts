// BlobService.ReadSlice on the lane: the next piece of the slice is read and made while the one before it is on its way.

import { ReadSliceRequestSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { openSlice } from '../blobs/read-slice.js';
import type { LaneCall } from './call.js';
import { messagesOf } from './download.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readRequest = messageReader(ReadSliceRequestSchema);

/** Sends the whole answer but its end. */
export async function laneReadSlice(
  deps: BlobDeps,
  call: LaneCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const request = await messages.only('server-streaming', readRequest);
  const pieces = await openSlice({ ...deps, recycles: true }, request, call.signal);
  try {
    for (let piece = await pieces.next(); piece !== undefined; piece = await pieces.next()) {
      call.throwIfAborted();
      await call.send(messagesOf(piece));
    }
    call.throwIfAborted();
    return [];
  } finally {
    await pieces.close();
  }
}
