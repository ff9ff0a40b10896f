import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { RemoteDigestList } from '../../../../src/api/gateway/remote-execution/remote-digest-list.js';
import { hashHex } from '../../../../src/base/digest.js';
import {
  DigestFunction_Value,
  FindMissingBlobsRequestSchema,
  FindMissingBlobsResponseSchema,
} from '../../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(1);
const digestOf = (sizeBytes: bigint) => ({ hash: Buffer.from(random.bytes(32)).toString('hex'), sizeBytes });
const digests = [0n, 1n, 127n, 128n, 2n ** 32n, 2n ** 40n].map(digestOf);

function parse(request: Parameters<typeof create<typeof FindMissingBlobsRequestSchema>>[1]) {
  return RemoteDigestList.parse(
    toBinary(FindMissingBlobsRequestSchema, create(FindMissingBlobsRequestSchema, request)),
  );
}

it.each([
  { blobDigests: digests },
  { blobDigests: digests, instanceName: 'builds/main' },
  { blobDigests: digests, instanceName: 'builds/main', digestFunction: DigestFunction_Value.BLAKE3 },
  { blobDigests: [], digestFunction: DigestFunction_Value.SHA256 },
])('parses client requests, and encodes the selected digests: %#', async (request) => {
  const list = parse(request)!;
  expect(list.digestFunction).toBe(request.digestFunction ?? 0);
  expect(list.count).toBe(request.blobDigests.length);
  const read = Array.from({ length: list.count }, (_, index) => list.at(index));
  expect(read.map(({ hash, size }) => ({ hash: hashHex(hash), sizeBytes: BigInt(size) }))).toEqual(request.blobDigests);
  // Adjacent digests and an isolated one.
  const chosen = [0, 1, 4].filter((index) => index < list.count);
  const envelope = await list.encode(chosen, new Uint8Array(0), () => undefined);
  const { missingBlobDigests } = fromBinary(FindMissingBlobsResponseSchema, envelope.subarray(5));
  expect(missingBlobDigests).toMatchObject(chosen.map((index) => digests[index]!));
});

it('reports a malformed digest', () => {
  for (const hash of ['A'.repeat(64), `${'a'.repeat(63)}g`, `${'a'.repeat(62)}é`]) {
    const list = parse({ blobDigests: [{ hash, sizeBytes: 1n }] })!;
    expect(() => list.at(0)).toThrow(`invalid hash ${JSON.stringify(hash)}`);
  }
  const list = parse({ blobDigests: [{ ...digests[0]!, sizeBytes: 2n ** 52n }] })!;
  expect(() => list.at(0)).toThrow('a blob must not exceed');
});

it('leaves non-canonical requests to the general decoder', () => {
  expect(parse({ blobDigests: [{ hash: 'short', sizeBytes: 1n }] })).toBeUndefined();
  expect(parse({ blobDigests: [{ ...digests[0]!, sizeBytes: -1n }] })).toBeUndefined();
  expect(parse({ blobDigests: digests, instanceName: 'n'.repeat(200) })).toBeUndefined();
  const whole = toBinary(
    FindMissingBlobsRequestSchema,
    create(FindMissingBlobsRequestSchema, { blobDigests: digests }),
  );
  for (const cut of [1, 10, 70]) expect(RemoteDigestList.parse(whole.subarray(0, -cut))).toBeUndefined();
  expect(RemoteDigestList.parse(Buffer.concat([whole, Buffer.from([0x18, 1, 0x18, 9])]))).toBeUndefined();
});
