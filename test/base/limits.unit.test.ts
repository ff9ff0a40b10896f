// Relations between limits that the code relies on. Message sizes are computed with the real schemas.

import { create, type DescMessage, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { toDigest, toHash } from '../../src/base/digest.js';
import { limits } from '../../src/base/limits.js';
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
import { allLimits } from '../support/all-limits.js';

/** The digest with the longest encoding, since the size is a varint. */
const digest = { sizeBytes: BigInt(limits.blobBytesMax), blake3: new Uint8Array(32).fill(0xff) };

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

describe('every limit', () => {
  const parts = ([name, value]: [string, number | object]) =>
    typeof value === 'number'
      ? [[name, value] as const]
      : Object.entries(value).map(([of, part]) => [`${name}.${of}`, part]);
  it.each(Object.entries(allLimits()).flatMap(parts))('%s is a positive integer, or a fraction', (name, value) => {
    expect(name.includes('Fraction') ? value < 1 : Number.isSafeInteger(value)).toBe(true);
    expect(value).toBeGreaterThan(0);
  });
});

it('keeps each half small enough for V8 to treat its limits as constants', () => {
  for (const half of [limits, Object.getPrototypeOf(limits)])
    expect(Object.keys(half).length).toBeLessThanOrEqual(1020);
});

describe('responses of the maximum size', () => {
  const odd = { sizeBytes: BigInt(Number.MAX_SAFE_INTEGER), blake3: new Uint8Array(32) };
  it.each([
    ['all digests of a request are missing', digest],
    ['digests of a size that no blob has, as they may be asked for', odd],
  ])('fit: %s', (_, item) => {
    const all = { item, count: limits.digestsPerRequestCountMax };
    const negotiated = bytesWith(NegotiateBlobsResponseSchema, all, (missingBlobDigests) => ({ missingBlobDigests }));
    expect(negotiated).toBeLessThanOrEqual(limits.responseBytesMax);
    const found = bytesWith(FindMissingResponseSchema, all, (missing) => ({ missing }));
    expect(found).toBeLessThanOrEqual(limits.responseBytesMax);
  });

  it('fit: the longest page of a list', () => {
    const page = { item: digest, count: limits.listPageCountMax };
    const rest = { nextPageToken: 'x'.repeat(256), totalCount: 2n ** 62n };
    const listed = bytesWith(ListResponseSchema, page, (digests) => ({ digests, ...rest }));
    expect(listed).toBeLessThanOrEqual(limits.responseBytesMax);
  });

  const count = limits.batchItemsCountMax;
  it('fit: stats with a path each', () => {
    const item = { hash: digest.blake3, sizeBytes: digest.sizeBytes, localPath: `/${'x'.repeat(255)}` };
    const stats = bytesWith(StatResponseSchema, { item, count }, (items) => ({ items }));
    expect(stats).toBeLessThanOrEqual(limits.responseBytesMax);
  });

  it('fit: a batch that was refused item by item', () => {
    const item = { digest, status: { code: 8, message: 'x'.repeat(200) } };
    const refused = bytesWith(BatchReadResponseSchema, { item, count }, (items) => ({ items }));
    expect(refused).toBeLessThanOrEqual(limits.responseBytesMax);
  });
});

describe('requests of the maximum size', () => {
  it('fit: a chunk of 16 MiB', () => {
    const chunk = bytesOf(UploadRequestSchema, { payload: { case: 'chunk', value: new Uint8Array(16 * 2 ** 20) } });
    expect(chunk).toBeLessThanOrEqual(limits.requestMessageBytesMax);
  });

  it('fit: all digests of a request', () => {
    const all = { item: digest, count: limits.digestsPerRequestCountMax };
    const asked = bytesWith(FindMissingRequestSchema, all, (digests) => ({ digests }));
    expect(asked).toBeLessThanOrEqual(limits.requestMessageBytesMax);
  });

  it("fit: a client's batch", () => {
    const size = limits.batchedBlobBytesMax;
    const full = { item: { digest, data: new Uint8Array(size) }, count: limits.batchWriteBytesMax / size };
    const empty = { item: { digest }, count: limits.batchItemsCountMax - full.count };
    const bytes = [full, empty].map((part) => bytesWith(BatchWriteRequestSchema, part, (items) => ({ items })));
    expect(bytes[0]! + bytes[1]!).toBeLessThanOrEqual(limits.requestMessageBytesMax);
  });
});

describe('relations', () => {
  it('hold between blobs, blocks and reads', () => {
    expect(limits.readBytesMax % limits.blockBytes).toBe(0);
    expect(limits.packedBlobBytesMax).toBeLessThanOrEqual(limits.readBytesMax);
    expect(limits.packedBlobBytesMax).toBeLessThanOrEqual(limits.groupCommitBytesMax);
    expect(limits.groupCommitBytesMax).toBeLessThanOrEqual(limits.appendQueueBytesMax);
    expect(limits.groupCommitBytesMax).toBeLessThanOrEqual(limits.segmentBytesTarget);
    expect(limits.readBytesMax).toBeLessThan(limits.responseBytesMax);
    expect(() => toDigest(toHash(new Uint8Array(32)), limits.blobBytesMax)).not.toThrow();
  });

  it('hold between pages', () => {
    expect(limits.listPageCountDefault).toBeLessThanOrEqual(limits.listPageCountMax);
  });

  it('hold between client and server', () => {
    expect(limits.spoolBufferBytes).toBeGreaterThanOrEqual(limits.packedBlobBytesMax);
    expect(limits.negotiateCountMax).toBeLessThanOrEqual(limits.digestsPerRequestCountMax);
    expect(limits.batchReadBytesMax).toBeLessThan(limits.responseBytesMax);
    expect(limits.uploadChunkBytes).toBeLessThan(limits.requestMessageBytesMax);
  });
});
