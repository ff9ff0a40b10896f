// BlobService.BatchRead on the fast path. Digests are parsed in place. If all blobs exist, the response is laid out
// first and each blob is read directly into it. Non-canonical requests and responses with a failed item use the
// generated code.

import { create, toBinary } from '@bufbuild/protobuf';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { digestLength, EnvelopeWriter, envelopeOf, fieldLength, tags } from '../../../base/network/envelope.js';
import { BatchReadRequestSchema, BatchReadResponseSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { DigestSchema } from '../../../gen/zako/v1/digest/digest_pb.js';
import {
  type BatchReadDeps,
  batchRead,
  batchReadResponse,
  batchResponseBytesMax,
  planBatch,
  type ReadItem,
  readPlanned,
} from '../blobs/batch-read.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import type { FastPathCall } from './call.js';
import { DigestList } from './digest-list.js';
import { respondWithProgress } from './padded-response.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readRequest = messageReader(BatchReadRequestSchema);

export async function serveBatchRead(
  deps: BatchReadDeps & Pick<BlobDeps, 'watchUpstream'>,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const request = await messages.only('unary', (bytes, cost) => DigestList.parse(bytes) ?? readRequest(bytes, cost));
  try {
    if (!(request instanceof DigestList)) {
      const responding = batchRead(deps, request, call.batch).then(encodeResponse);
      return await respondWithProgress(deps, call, () => callLimits.responseBytesMax, responding);
    }
    refuseTooMany(request.count, protocolLimits.batchItemsCountMax, 'digests');
    const requested = Array.from({ length: request.count }, (_, index) => request.at(index));
    const blobBytes = () => requested.reduce((sum, { size }) => sum + size, 0);
    const bytesMax = () => batchResponseBytesMax(requested.length, blobBytes());
    return await respondWithProgress(deps, call, bytesMax, readBlobs(deps, requested, call));
  } finally {
    messages.release();
  }
}

async function readBlobs(deps: BatchReadDeps, requested: readonly Digest[], call: FastPathCall): Promise<Uint8Array> {
  const plan = await planBatch(deps, requested, call.batch);
  const areAllThere = plan.every((item) => !(item instanceof CairnError));
  const laidOut = areAllThere ? layOutBatchRead(requested, call) : undefined;
  const outcomes = await readPlanned(deps, plan, call.batch, laidOut?.targets);
  if (laidOut !== undefined && outcomes.every((outcome) => outcome instanceof Uint8Array)) return laidOut.envelope;
  const digests = requested.map((digest) => create(DigestSchema, toDigestMessage(digest)));
  return encodeResponse(batchReadResponse(digests, outcomes));
}

function encodeResponse(response: { readonly items: ReadItem[] }): Uint8Array {
  return envelopeOf(toBinary(BatchReadResponseSchema, create(BatchReadResponseSchema, response)));
}

interface BatchReadEnvelope {
  /** The response envelope. It is complete once every target is filled. */
  readonly envelope: Uint8Array;
  /** For each blob, the view of the envelope that its bytes belong in. */
  readonly targets: readonly Uint8Array[];
}

function layOutBatchRead(digests: readonly Digest[], { buffers }: FastPathCall): BatchReadEnvelope {
  let bytes = 0;
  for (const digest of digests) bytes += fieldLength(itemLength(digest));
  const writer = new EnvelopeWriter(bytes, (length) => buffers.take(length));
  const targets = digests.map((digest) => {
    writer.tag(tags.bytes1, itemLength(digest));
    writer.digest(digest);
    // An empty blob has no data field.
    if (digest.size > 0) writer.tag(tags.bytes2, digest.size);
    const target = writer.envelope.subarray(writer.at, writer.at + digest.size);
    writer.at += digest.size;
    // The status: an empty message, which means success.
    writer.tag(tags.bytes3, 0);
    return target;
  });
  return { envelope: writer.finish(), targets };
}

function itemLength(digest: Digest): number {
  return fieldLength(digestLength(digest)) + (digest.size > 0 ? fieldLength(digest.size) : 0) + fieldLength(0);
}
