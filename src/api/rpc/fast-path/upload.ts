// Transport.Upload on the lane: the metadata, then the chunks straight to the store, and one message that says how many
// bytes are stored.

import { create, toBinary } from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/envelope.js';
import { UploadRequestSchema, UploadResponseSchema } from '../../../gen/zako/v1/transport/transport_pb.js';
import { BatchBuffers } from '../../flow/batch-buffers.js';
import { declaredDigest, type UploadDeps, wishesOf, writeUpload } from '../blobs/upload.js';
import type { MessageCost } from '../call/message-limits.js';
import type { LaneCall } from './call.js';
import { messageReader, type RequestMessages } from './request-messages.js';
import { UploadChunks } from './upload-chunks.js';

const readMessage = messageReader(UploadRequestSchema);
/** Of a copy: the digest refers to its message, and would hold all that the socket brought with it as long as the upload lasts. */
const readRequest = (message: Uint8Array, cost: MessageCost) => readMessage(message.slice(), cost);

/** Returns the answer's bytes. */
export async function laneUpload(
  deps: UploadDeps,
  call: LaneCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const first = await messages.next(readRequest);
  const digest = declaredDigest(first);
  const batches = new BatchBuffers(digest.size, call.memory);
  try {
    const chunks = new UploadChunks(messages, digest, batches);
    const answer = await writeUpload(deps, digest, chunks.source, {
      signal: call.signal,
      ...wishesOf(first),
    });
    return [envelopeOf(toBinary(UploadResponseSchema, create(UploadResponseSchema, answer)))];
  } finally {
    batches.close();
  }
}
