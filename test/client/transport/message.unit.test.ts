// Compares the hand-written codecs with the generated code, in both directions.

import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { toDigest } from '../../../src/base/digest.js';
import { envelopeHeadBytes } from '../../../src/base/network/envelope.js';
import {
  decodeBatchResults,
  decodeCommittedSize,
  decodeData,
  decodeDigests,
  decodeStats,
  decodeTransportDetails,
  decodeTreeCheck,
  encodeBytes,
  encodeChunk,
  encodeDigests,
  encodeResource,
  encodeSliceRequest,
  encodeStat,
} from '../../../src/client/transport/message.js';
import { encodeDigest } from '../../../src/client/transport/wire.js';
import {
  BatchWriteResponseSchema,
  ReadSliceRequestSchema,
  StatRequestSchema,
  StatResponseSchema,
} from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { CheckTreeRequestSchema, CheckTreeResponseSchema } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import {
  NegotiateBlobsRequestSchema,
  NegotiateBlobsResponseSchema,
  TransportDetailsSchema,
} from '../../../src/gen/zako/v1/cas/cas_pb.js';
import {
  DownloadRequestSchema,
  DownloadResponseSchema,
  UploadRequestSchema,
  UploadResponseSchema,
} from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

const blobs = [0, 1, 127, 128, 5000, 16_383, 16_384, 65_536].map((size) => {
  const bytes = new Uint8Array(size).fill(size % 251);
  return { digest: digestBlob(bytes), bytes };
});
const sizes = [0, 127, 128, 2 ** 31, 2 ** 32 + 1, 2 ** 40, Number.MAX_SAFE_INTEGER];
const digests = sizes.map((size, i) => toDigest(blobs[i]!.digest.hash, size));

/** Checks an envelope's header and returns its message. */
function messageIn(envelope: Uint8Array): Uint8Array {
  expect(envelope[0]).toBe(0);
  expect(new DataView(envelope.buffer).getUint32(1)).toBe(envelope.length - envelopeHeadBytes);
  return envelope.subarray(envelopeHeadBytes);
}

describe('requests', () => {
  it('encode digests of every size', () => {
    const { blobDigests } = fromBinary(NegotiateBlobsRequestSchema, messageIn(encodeDigests(digests)));
    expect(blobDigests).toMatchObject(digests.map(encodeDigest));
    expect(messageIn(encodeDigests([]))).toHaveLength(0);
  });

  it('encode a blob or a range', () => {
    for (const digest of digests) {
      const metadata = { digest: encodeDigest(digest) };
      const whole = messageIn(encodeResource(digest));
      expect(fromBinary(DownloadRequestSchema, whole)).toMatchObject({ metadata });
      expect(fromBinary(UploadRequestSchema, whole).payload).toMatchObject({ case: 'metadata', value: metadata });
      for (const [start, end] of [
        [0, 0],
        [0, 300],
        [2 ** 40, Number.MAX_SAFE_INTEGER],
      ] as const) {
        const range = { start: BigInt(start), length: BigInt(end - start) };
        const part = messageIn(encodeResource(digest, { start, end }));
        expect(fromBinary(DownloadRequestSchema, part)).toMatchObject({ metadata: { ...metadata, range } });
        const slice = messageIn(encodeSliceRequest(digest.hash, { start, end }));
        expect(fromBinary(ReadSliceRequestSchema, slice)).toMatchObject({ hash: digest.hash, ...range });
      }
    }
  });

  it('carry bytes', () => {
    for (const { bytes } of blobs) {
      const { payload } = fromBinary(UploadRequestSchema, messageIn(encodeChunk(bytes)));
      expect(payload).toEqual({ case: 'chunk', value: bytes });
    }
  });

  it('encode a lookup with each of its flags, and with all', () => {
    const hashes = digests.map(({ hash }) => hash);
    const names = StatRequestSchema.fields.slice(1).map(({ localName }) => localName);
    for (const set of [[], ...names.map((name) => [name]), names]) {
      const flags = Object.fromEntries(set.map((name) => [name, true]));
      const message = messageIn(encodeStat(hashes, flags, set.includes('withLocalPath')));
      expect(message).toEqual(toBinary(StatRequestSchema, create(StatRequestSchema, { hashes, ...flags })));
    }
  });

  it('encode a tree', () => {
    const { hash } = digests[0]!;
    expect(fromBinary(CheckTreeRequestSchema, messageIn(encodeBytes(hash))).tree).toEqual(hash);
  });
});

describe('responses', () => {
  it('list missing digests', () => {
    const response = create(NegotiateBlobsResponseSchema, { missingBlobDigests: digests.map(encodeDigest) });
    expect(decodeDigests(toBinary(NegotiateBlobsResponseSchema, response))).toEqual(digests);
  });

  it('carry bytes and the committed size', () => {
    for (const { bytes } of blobs) {
      expect(decodeData(toBinary(DownloadResponseSchema, create(DownloadResponseSchema, { data: bytes })))).toEqual(
        bytes,
      );
    }
    for (const size of sizes) {
      const response = create(UploadResponseSchema, { committedSize: BigInt(size) });
      expect(decodeCommittedSize(toBinary(UploadResponseSchema, response))).toBe(size);
    }
  });

  it('report the status of each item', () => {
    const items = [
      { digest: encodeDigest(digests[4]!), existed: true },
      { status: { code: 8, message: 'no space – none' } },
      {},
      { status: {} },
    ];
    expect(decodeBatchResults(toBinary(BatchWriteResponseSchema, create(BatchWriteResponseSchema, { items })))).toEqual(
      [
        { existed: true, code: 0, message: '' },
        { existed: false, code: 8, message: 'no space – none' },
        { existed: false, code: 0, message: '' },
        { existed: false, code: 0, message: '' },
      ],
    );
  });

  it('describe trees and transports, skipping unused fields', () => {
    const check = create(CheckTreeResponseSchema, { complete: true, missing: digests.map(encodeDigest) });
    expect(decodeTreeCheck(toBinary(CheckTreeResponseSchema, check))).toEqual({ complete: true, missing: digests });
    const details = { serverAddr: {}, authToken: 'a-token', recommendedConcurrency: 300 };
    const message = toBinary(TransportDetailsSchema, create(TransportDetailsSchema, details));
    expect(decodeTransportDetails(message)).toEqual({ authToken: 'a-token', recommendedConcurrency: 300 });
  });

  it('describe present, empty and absent blobs', () => {
    const { hash } = digests[0]!;
    const items = [
      { hash, sizeBytes: 2n ** 40n, localPath: '/data/é', checkedSinceMs: 1_800_000_000_000n, isUnleased: true },
      { hash },
      { hash, sizeBytes: 0n },
    ];
    expect(decodeStats(toBinary(StatResponseSchema, create(StatResponseSchema, { items })))).toEqual([
      { size: 2 ** 40, localPath: '/data/é', checkedSince: 1_800_000_000_000, isUnleased: true },
      undefined,
      { size: 0 },
    ]);
  });

  it('are rejected if truncated', () => {
    const response = create(NegotiateBlobsResponseSchema, { missingBlobDigests: digests.map(encodeDigest) });
    const message = toBinary(NegotiateBlobsResponseSchema, response);
    for (const end of [1, 2, 20, message.length - 1]) {
      expect(() => decodeDigests(message.subarray(0, end))).toThrow(expect.objectContaining({ name: 'CairnError' }));
    }
  });
});
