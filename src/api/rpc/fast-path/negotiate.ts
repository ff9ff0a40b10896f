// NegotiateBlobs and FindMissing on the fast path. The response is copied from the request's bytes, since in both
// methods both messages begin with a list of digests in field 1. NegotiateBlobs sends one response per request, in
// order, and reads the next request only after the previous response has been sent.

import { create, toBinary } from '@bufbuild/protobuf';
import { envelopeOf } from '../../../base/network/envelope.js';
import { FindMissingRequestSchema, FindMissingResponseSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { NegotiateBlobsRequestSchema, NegotiateBlobsResponseSchema } from '../../../gen/zako/v1/cas/cas_pb.js';
import type { Digest as DigestMessage } from '../../../gen/zako/v1/digest/digest_pb.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { LeaseEnd, missingDigests, missingIndexes } from '../blobs/missing-digests.js';
import type { MessageCost } from '../call/message-limits.js';
import type { FastPathCall } from './call.js';
import { DigestList } from './digest-list.js';
import { lookupsPerStep } from './field-list.js';
import { messageReader, type RequestMessages } from './request-messages.js';

type Deps = Pick<BlobDeps, 'store' | 'keptUntil' | 'negotiateConcurrency' | 'lookups'>;

interface ParsedRequest {
  readonly digests: DigestList | readonly DigestMessage[];
  /** Count collectable blobs as present. Like `copiesMin`, only FindMissing has this option. */
  readonly asParts: boolean;
  readonly copiesMin?: number;
  encode(missing: DigestMessage[], keptUntilMs: bigint): Uint8Array;
}

interface Method {
  readonly encode: ParsedRequest['encode'];
  /** Decodes a request that `DigestList` cannot parse. */
  read(bytes: Uint8Array, cost: MessageCost): Omit<ParsedRequest, 'encode'>;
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

export async function serveNegotiate(
  deps: Deps,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  for (;;) {
    const request = await messages.next((bytes, cost) => parseRequest(deps, negotiation, bytes, cost));
    if (request === undefined) return [];
    await call.send([await responseTo(deps, request, call)]);
    messages.release();
    call.throwIfAborted();
  }
}

export async function serveFindMissing(
  deps: Deps,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const request = await messages.only('unary', (bytes, cost) => parseRequest(deps, finding, bytes, cost));
  try {
    return [await responseTo(deps, request, call)];
  } finally {
    messages.release();
  }
}

async function parseRequest(
  { lookups }: Deps,
  { encode, read }: Method,
  bytes: Uint8Array,
  cost: MessageCost,
): Promise<ParsedRequest> {
  const digests = await DigestList.parseInSteps(bytes, () => lookups.take(lookupsPerStep));
  if (digests === undefined) return { encode, ...read(bytes, cost) };
  return { digests, asParts: digests.hasFlag && encode === finding.encode, encode };
}

async function responseTo(
  deps: Deps,
  { digests, encode, ...options }: ParsedRequest,
  { signal, protection }: FastPathCall,
): Promise<Uint8Array> {
  const end = new LeaseEnd(deps.keptUntil);
  const how = { ...options, protection, onUnleased: end.onUnleased };
  if (digests instanceof DigestList) {
    const missing = await missingIndexes(deps, digests, signal, how);
    return digests.encode(missing, encode([], end.milliseconds), () => deps.lookups.take(lookupsPerStep));
  }
  const missing = await missingDigests(deps, digests, signal, how);
  return envelopeOf(encode(missing, end.milliseconds));
}
