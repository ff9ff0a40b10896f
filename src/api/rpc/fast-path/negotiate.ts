// NegotiateBlobs and FindMissing on the lane. They tell which blobs are missing, with answers copied from the bytes of the
// questions. NegotiateBlobs gives one answer for each question, in order, and reads the next question when the answer before it
// has left. FindMissing has one question and one answer. The questions of both are the same on the wire: a list of digests in
// field 1, with which their answers begin.

import { create, toBinary } from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/envelope.js';
import { FindMissingRequestSchema, FindMissingResponseSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { NegotiateBlobsRequestSchema, NegotiateBlobsResponseSchema } from '../../../gen/zako/v1/cas/cas_pb.js';
import type { Digest as DigestMessage } from '../../../gen/zako/v1/digest/digest_pb.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { missingDigests, missingIndexes } from '../blobs/missing-digests.js';
import type { MessageCost } from '../call/message-limits.js';
import type { LaneCall } from './call.js';
import { DigestList } from './digest-list.js';
import { lookupsPerStep } from './field-list.js';
import { messageReader, type RequestMessages } from './request-messages.js';

type Deps = Pick<BlobDeps, 'store' | 'keptUntil' | 'negotiateConcurrency' | 'lookups'>;

/** A question, and how its answer is written. */
interface Question {
  readonly digests: DigestList | readonly DigestMessage[];
  /** Parts count as present. NegotiateBlobs cannot ask so, nor for a number of copies. */
  readonly asParts: boolean;
  readonly copiesMin?: number;
  encode(missing: DigestMessage[], keptUntilMs: bigint): Uint8Array;
}

interface Method {
  readonly encode: Question['encode'];
  /** Reads a question that `DigestList` does not. */
  read(bytes: Uint8Array, cost: MessageCost): Omit<Question, 'encode'>;
}

const readNegotiation = messageReader(NegotiateBlobsRequestSchema);
const negotiation: Method = {
  read: (bytes, cost) => ({ digests: readNegotiation(bytes, cost).blobDigests, asParts: false }),
  encode: (missingBlobDigests, keptUntilMs) =>
    toBinary(NegotiateBlobsResponseSchema, create(NegotiateBlobsResponseSchema, { missingBlobDigests, keptUntilMs })),
};

const finding: Method = {
  read: messageReader(FindMissingRequestSchema),
  encode: (missing, keptUntilMs) =>
    toBinary(FindMissingResponseSchema, create(FindMissingResponseSchema, { missing, keptUntilMs })),
};

/** Sends all answers itself. */
export async function laneNegotiate(
  deps: Deps,
  call: LaneCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  for (;;) {
    const question = await messages.next((bytes, cost) => readQuestion(deps, negotiation, bytes, cost));
    if (question === undefined) return [];
    await call.send([await answerTo(deps, question, call.signal)]);
    messages.release();
    call.throwIfAborted();
  }
}

/** Returns the answer's bytes. */
export async function laneFindMissing(
  deps: Deps,
  call: LaneCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const question = await messages.only('unary', (bytes, cost) => readQuestion(deps, finding, bytes, cost));
  try {
    return [await answerTo(deps, question, call.signal)];
  } finally {
    messages.release();
  }
}

async function readQuestion(
  { lookups }: Deps,
  { encode, read }: Method,
  bytes: Uint8Array,
  cost: MessageCost,
): Promise<Question> {
  const digests = await DigestList.parseInSteps(bytes, () => lookups.take(lookupsPerStep));
  if (digests === undefined) return { encode, ...read(bytes, cost) };
  return { digests, asParts: digests.hasFlag && encode === finding.encode, encode };
}

async function answerTo(deps: Deps, { digests, encode, ...how }: Question, signal: AbortSignal): Promise<Uint8Array> {
  const keptUntil = BigInt(deps.keptUntil?.() ?? 0);
  if (digests instanceof DigestList) {
    const missing = await missingIndexes(deps, digests, signal, how);
    return digests.encode(missing, encode([], keptUntil), () => deps.lookups.take(lookupsPerStep));
  }
  return envelopeOf(encode(await missingDigests(deps, digests, signal, how), keptUntil));
}
