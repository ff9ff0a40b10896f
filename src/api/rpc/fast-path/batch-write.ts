// BlobService.BatchWrite on the fast path. Blobs go to the store as views of the request, and the response is encoded
// by hand. Non-canonical requests and responses with a failed item use the generated code.

import { create, toBinary } from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/network/envelope.js';
import { BatchWriteRequestSchema, BatchWriteResponseSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { DigestSchema } from '../../../gen/zako/v1/digest/digest_pb.js';
import { batchResponseBytesMax } from '../blobs/batch-read.js';
import {
  type BatchWritten,
  batchWrite,
  batchWritten,
  checkedBlob,
  refuseLargeBatch,
  writeBatch,
} from '../blobs/batch-write.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { batchStepCount, type DecodedBatch, decodeBatchWrite, encodeBatchWritten } from './batch-write-wire.js';
import type { FastPathCall } from './call.js';
import { respondWithProgress } from './padded-response.js';
import { messageReader, type RequestMessages } from './request-messages.js';

type Deps = Pick<BlobDeps, 'store' | 'keptUntil' | 'lookups' | 'watchUpstream'>;

const readRequest = messageReader(BatchWriteRequestSchema);

export async function serveBatchWrite(
  deps: Deps,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const { lookups } = deps;
  // A blob costs about one lookup.
  const betweenSteps = () => lookups.take(batchStepCount);
  const request = await messages.only(
    'unary',
    async (bytes, cost) => (await decodeBatchWrite(bytes, betweenSteps)) ?? readRequest(bytes, cost),
  );
  try {
    const [count, responding] =
      'blobs' in request
        ? [request.blobs.length, writeBlobs(deps, request, call, betweenSteps)]
        : [request.items.length, batchWrite(deps, request, call.batch).then(encodeResponse)];
    // The fields after the items need less than another item.
    return await respondWithProgress(deps, call, () => batchResponseBytesMax(count + 1, 0), responding);
  } finally {
    messages.release();
  }
}

async function writeBlobs(
  { store, keptUntil }: Deps,
  { blobs, collectable }: DecodedBatch,
  call: FastPathCall,
  betweenSteps: () => Promise<void> | undefined,
): Promise<Uint8Array> {
  const until = BigInt(keptUntil?.() ?? 0);
  refuseLargeBatch(
    blobs.length,
    blobs.reduce((sum, { bytes }) => sum + bytes.length, 0),
  );
  const { outcomes, copies } = await writeBatch(store, blobs.map(checkedBlob), { signal: call.signal, collectable });
  if (outcomes.every((outcome) => typeof outcome === 'boolean')) {
    return encodeBatchWritten(blobs, outcomes, encodeMessage({ items: [], keptUntilMs: until, copies }), betweenSteps);
  }
  const digests = blobs.map(({ digest }) => create(DigestSchema, toDigestMessage(digest)));
  return encodeResponse({ items: batchWritten(digests, outcomes, call.errors), keptUntilMs: until, copies });
}

function encodeResponse(response: BatchWritten): Uint8Array {
  return envelopeOf(encodeMessage(response));
}

function encodeMessage(response: BatchWritten): Uint8Array {
  return toBinary(BatchWriteResponseSchema, create(BatchWriteResponseSchema, response));
}
