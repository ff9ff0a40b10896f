// Relations between limits that the code relies on. Message sizes are computed with the real schemas.

import { create, type DescMessage, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { toDigest, toHash } from '../../src/base/digest.js';
import { callLimits } from '../../src/base/limits/call.js';
import { clientLimits } from '../../src/base/limits/client.js';
import { protocolLimits } from '../../src/base/limits/protocol.js';
import { storeLimits } from '../../src/base/limits/store.js';
import {
  BatchReadResponseSchema,
  BatchWriteRequestSchema,
  FindMissingRequestSchema,
  FindMissingResponseSchema,
  ListResponseSchema,
  StatResponseSchema,
} from '../../src/gen/cairn/v1/blob_service_pb.js';
import { NegotiateBlobsResponseSchema } from '../../src/gen/zako/v1/cas/cas_pb.js';
import { UploadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { segmentBytesTarget } from '../../src/server/backend/data-directory.js';

/** The digest with the longest encoding, since the size is a varint. */
const digest = { sizeBytes: BigInt(protocolLimits.blobBytesMax), blake3: new Uint8Array(32).fill(0xff) };

function bytesOf<Desc extends DescMessage>(schema: Desc, message: MessageInitShape<Desc>): number {
  return toBinary(schema, create(schema, message)).length;
}

/** Encoded size of a message with `count` identical items. */
function bytesWith<Desc extends DescMessage, Item>(
  schema: Desc,
  { item, count }: { readonly item: Item; readonly count: number },
  message: (items: Item[]) => MessageInitShape<Desc>,
): number {
  const none = bytesOf(schema, message([]));
  return none + count * (bytesOf(schema, message([item])) - none);
}

describe('responses of the maximum size', () => {
  const odd = { sizeBytes: BigInt(Number.MAX_SAFE_INTEGER), blake3: new Uint8Array(32) };
  it.each([
    ['all digests of a request are missing', digest],
    ['digests of a size that no blob has, as they may be asked for', odd],
  ])('fit: %s', (_, item) => {
    const all = { item, count: callLimits.digestsPerRequestCountMax };
    const negotiated = bytesWith(NegotiateBlobsResponseSchema, all, (missingBlobDigests) => ({ missingBlobDigests }));
    expect(negotiated).toBeLessThanOrEqual(callLimits.responseBytesMax);
    const found = bytesWith(FindMissingResponseSchema, all, (missing) => ({ missing }));
    expect(found).toBeLessThanOrEqual(callLimits.responseBytesMax);
  });

  it('fit: the longest page of a list', () => {
    const page = { item: digest, count: protocolLimits.listPageCountMax };
    const rest = { nextPageToken: 'x'.repeat(256), totalCount: 2n ** 62n };
    const listed = bytesWith(ListResponseSchema, page, (digests) => ({ digests, ...rest }));
    expect(listed).toBeLessThanOrEqual(callLimits.responseBytesMax);
  });

  const count = protocolLimits.batchItemsCountMax;
  it('fit: stats with a path each', () => {
    const item = { hash: digest.blake3, sizeBytes: digest.sizeBytes, localPath: `/${'x'.repeat(255)}` };
    const stats = bytesWith(StatResponseSchema, { item, count }, (items) => ({ items }));
    expect(stats).toBeLessThanOrEqual(callLimits.responseBytesMax);
  });

  it('fit: a batch that was refused item by item', () => {
    const item = { digest, status: { code: 8, message: 'x'.repeat(200) } };
    const refused = bytesWith(BatchReadResponseSchema, { item, count }, (items) => ({ items }));
    expect(refused).toBeLessThanOrEqual(callLimits.responseBytesMax);
  });
});

describe('requests of the maximum size', () => {
  it('fit: a chunk of 16 MiB', () => {
    const chunk = bytesOf(UploadRequestSchema, { payload: { case: 'chunk', value: new Uint8Array(16 * 2 ** 20) } });
    expect(chunk).toBeLessThanOrEqual(protocolLimits.requestMessageBytesMax);
  });

  it('fit: all digests of a request', () => {
    const all = { item: digest, count: callLimits.digestsPerRequestCountMax };
    const asked = bytesWith(FindMissingRequestSchema, all, (digests) => ({ digests }));
    expect(asked).toBeLessThanOrEqual(protocolLimits.requestMessageBytesMax);
  });

  it("fit: a client's batch", () => {
    const size = clientLimits.batchedBlobBytesMax;
    const full = { item: { digest, data: new Uint8Array(size) }, count: clientLimits.batchWriteBytesMax / size };
    const empty = { item: { digest }, count: protocolLimits.batchItemsCountMax - full.count };
    const bytes = [full, empty].map((part) => bytesWith(BatchWriteRequestSchema, part, (items) => ({ items })));
    expect(bytes[0]! + bytes[1]!).toBeLessThanOrEqual(protocolLimits.requestMessageBytesMax);
  });
});

describe('relations', () => {
  it('hold between blobs, blocks and reads', () => {
    expect(storeLimits.readBytesMax % storeLimits.blockBytes).toBe(0);
    expect(storeLimits.packedBlobBytesMax).toBeLessThanOrEqual(storeLimits.readBytesMax);
    expect(storeLimits.packedBlobBytesMax).toBeLessThanOrEqual(storeLimits.groupCommitBytesMax);
    expect(storeLimits.groupCommitBytesMax).toBeLessThanOrEqual(storeLimits.appendQueueBytesMax);
    expect(storeLimits.groupCommitBytesMax).toBeLessThanOrEqual(segmentBytesTarget);
    expect(storeLimits.readBytesMax).toBeLessThan(callLimits.responseBytesMax);
    expect(() => toDigest(toHash(new Uint8Array(32)), protocolLimits.blobBytesMax)).not.toThrow();
  });

  it('hold between pages', () => {
    expect(protocolLimits.listPageCountDefault).toBeLessThanOrEqual(protocolLimits.listPageCountMax);
  });

  it('hold between client and server', () => {
    expect(storeLimits.spoolBufferBytes).toBeGreaterThanOrEqual(storeLimits.packedBlobBytesMax);
    expect(clientLimits.negotiateCountMax).toBeLessThanOrEqual(callLimits.digestsPerRequestCountMax);
    expect(clientLimits.batchReadBytesMax).toBeLessThan(callLimits.responseBytesMax);
    expect(clientLimits.uploadChunkBytes).toBeLessThan(protocolLimits.requestMessageBytesMax);
  });
});
