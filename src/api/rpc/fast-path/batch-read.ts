// BlobService.BatchRead on the fast path. Digests are parsed in place. If all blobs exist, the response is laid out
// first and each blob is read directly into it. Non-canonical requests and responses with a failed item use the
// generated code.

import { create, toBinary } from '@bufbuild/protobuf';
import type { Digest } from '../../../base/digest.js';
import { digestLength, EnvelopeWriter, envelopeOf, fieldLength, tags } from '../../../base/envelope.js';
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
import type { LaneCall } from './call.js';
import { DigestList } from './digest-list.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readRequest = messageReader(BatchReadRequestSchema);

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

interface BatchReadEnvelope {
  /** The answer in its envelope. It is complete once every room holds the bytes of its blob. */
  readonly envelope: Uint8Array;
  /** The place for the bytes of each blob within the envelope. */
  readonly rooms: readonly Uint8Array[];
}

function layOutBatchRead(digests: readonly Digest[]): BatchReadEnvelope {
  let bytes = 0;
  for (const digest of digests) bytes += fieldLength(itemLength(digest));
  const writer = new EnvelopeWriter(bytes);
  const rooms = digests.map((digest) => {
    writer.tag(tags.bytes1, itemLength(digest));
    writer.digest(digest);
    // The field of an empty blob is left out.
    if (digest.size > 0) writer.tag(tags.bytes2, digest.size);
    const room = writer.envelope.subarray(writer.at, writer.at + digest.size);
    writer.at += digest.size;
    // The status: an empty message, which means success.
    writer.tag(tags.bytes3, 0);
    return room;
  });
  return { envelope: writer.finish(), rooms };
}

function itemLength(digest: Digest): number {
  return fieldLength(digestLength(digest)) + (digest.size > 0 ? fieldLength(digest.size) : 0) + fieldLength(0);
}
