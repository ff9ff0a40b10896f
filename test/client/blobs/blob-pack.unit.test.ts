// Compares packs with the generated code, whether built incrementally, in one call, or from other packs.

import { fromBinary } from '@bufbuild/protobuf';
import { describe, expect, it } from 'vitest';
import { envelopeHeadBytes } from '../../../src/base/network/envelope.js';
import type { NamedBlob } from '../../../src/base/store/blob-store.js';
import { BlobPacker, packBlobs, selectBlobs } from '../../../src/client/blobs/blob-pack.js';
import { encodeDigest } from '../../../src/client/transport/wire.js';
import { BatchWriteRequestSchema } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

const blobs = [0, 1, 79, 80, 127, 128, 5000, 16_383, 16_384, 65_536].map((size): NamedBlob => {
  const bytes = new Uint8Array(size).fill(size % 251);
  return { digest: digestBlob(bytes), bytes };
});

/** Checks an envelope's header and decodes its message. */
function itemsIn(envelope: Uint8Array) {
  expect(envelope[0]).toBe(0);
  expect(new DataView(envelope.buffer, envelope.byteOffset).getUint32(1)).toBe(envelope.length - envelopeHeadBytes);
  return fromBinary(BatchWriteRequestSchema, envelope.subarray(envelopeHeadBytes)).items;
}

const itemsOf = (all: readonly NamedBlob[]) =>
  all.map(({ digest, bytes }) => ({ digest: encodeDigest(digest), data: bytes }));

describe('packBlobs', () => {
  it('holds blobs of every size', () => {
    const pack = packBlobs(blobs);
    expect(itemsIn(pack.envelope)).toMatchObject(itemsOf(blobs));
    expect(pack.digests).toEqual(blobs.map(({ digest }) => digest));
    expect(itemsIn(packBlobs([]).envelope)).toEqual([]);
  });
});

describe('selectBlobs', () => {
  it.each([[[]], [[0]], [[9]], [[1, 2, 7]], [blobs.map((_, i) => i)]])('selects %j', (indexes) => {
    const pack = selectBlobs(packBlobs(blobs), indexes);
    const selected = indexes.map((index) => blobs[index]!);
    expect(itemsIn(pack.envelope)).toMatchObject(itemsOf(selected));
    expect(pack.digests).toEqual(selected.map(({ digest }) => digest));
  });
});

describe('BlobPacker', () => {
  it('refuses a blob that does not fit, and discards one that was not added', () => {
    const packer = new BlobPacker(2, 100);
    packer.reserve(90)!.fill(7);
    const blob = { bytes: Uint8Array.of(1, 2, 3), digest: digestBlob(Uint8Array.of(1, 2, 3)) };
    const space = packer.reserve(3)!;
    expect(space).toHaveLength(4);
    space.set(blob.bytes);
    // One byte more than the blob.
    space[3] = 9;
    packer.add(blob.digest);
    expect(packer.reserve(10_000)).toBeUndefined();
    expect(itemsIn(packer.finish())).toMatchObject(itemsOf([blob]));
  });
});
