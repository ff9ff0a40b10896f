// BlobService.BatchRead on the lane: digests are read from the bytes of the request, and blobs right into their places in the
// answer. Requests in an unusual encoding, and answers in which an item has failed, go through the generated code.

import { create, toBinary } from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/envelope.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { BatchReadRequestSchema, BatchReadResponseSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { DigestSchema } from '../../../gen/zako/v1/digest/digest_pb.js';
import {
  type BatchReadDeps,
  batchRead,
  batchReadAnswer,
  planBatch,
  type ReadItem,
  readPlanned,
} from '../blobs/batch-read.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import { layOutBatchRead } from './batch-read-wire.js';
import type { LaneCall } from './call.js';
import { DigestList } from './digest-list.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readRequest = messageReader(BatchReadRequestSchema);

/** Returns the answer's bytes. */
export async function laneBatchRead(
  deps: BatchReadDeps,
  call: LaneCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const request = await messages.only('unary', (bytes, cost) => DigestList.parse(bytes) ?? readRequest(bytes, cost));
  try {
    if (request instanceof DigestList) return [await readBlobs(deps, request, call)];
    return [encodeAnswer(await batchRead(deps, request, call.batch))];
  } finally {
    messages.release();
  }
}

async function readBlobs(deps: BatchReadDeps, list: DigestList, call: LaneCall): Promise<Uint8Array> {
  refuseTooMany(list.count, limits.batchItemsCountMax, 'digests');
  const asked = Array.from({ length: list.count }, (_, index) => list.at(index));
  const plan = await planBatch(deps, asked, call.batch);
  const areAllThere = plan.every((item) => !(item instanceof CairnError));
  const laidOut = areAllThere ? layOutBatchRead(asked) : undefined;
  const outcomes = await readPlanned(deps, plan, call.batch, laidOut?.rooms);
  if (laidOut !== undefined && outcomes.every((outcome) => outcome instanceof Uint8Array)) return laidOut.envelope;
  const digests = asked.map((digest) => create(DigestSchema, toDigestMessage(digest)));
  return encodeAnswer(batchReadAnswer(digests, outcomes));
}

function encodeAnswer(answer: { readonly items: ReadItem[] }): Uint8Array {
  return envelopeOf(toBinary(BatchReadResponseSchema, create(BatchReadResponseSchema, answer)));
}
