// Differential test of Cairn's hand-written protobuf readers against protobuf-es. A reader may fall back to the
// generated code, but anything that it does decode must match the generated code's result.

import { type DescMessage, fromBinary, type MessageShape, toBinary } from '@bufbuild/protobuf';
import { StructSchema } from '@bufbuild/protobuf/wkt';
import { expect } from 'vitest';
import { countBinaryFields } from '../../src/api/flow/message-cost.js';
import { namedDigests } from '../../src/api/gateway/remote-execution/named-digests.js';
import { fromRemoteDigest } from '../../src/api/gateway/remote-execution/remote-digest.js';
import { RemoteDigestList } from '../../src/api/gateway/remote-execution/remote-digest-list.js';
import { WritePrefix } from '../../src/api/gateway/remote-execution/write-prefix.js';
import { fromDigestMessage } from '../../src/api/rpc/blobs/digest-message.js';
import { decodeBatchWrite } from '../../src/api/rpc/fast-path/batch-write-wire.js';
import { ChunkPrefix, type MessagePrefix } from '../../src/api/rpc/fast-path/chunk-prefix.js';
import { DigestList } from '../../src/api/rpc/fast-path/digest-list.js';
import type { Digest } from '../../src/base/digest.js';
import { decodeNode, encodeNode } from '../../src/format/tree/tree-node.js';
import {
  ActionResultSchema,
  FindMissingBlobsRequestSchema,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { BatchWriteRequestSchema, FindMissingRequestSchema } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { TreeSchema } from '../../src/gen/cairn/v1/tree_pb.js';
import { WriteRequestSchema } from '../../src/gen/google/bytestream/bytestream_pb.js';
import { UploadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { leaf, randomItems, sorted } from '../support/content/trees.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { mutateBytes, tryDecode } from './fuzzing.js';
import { randomMessage } from './random-message.js';
import { services } from './services.js';

const rounds = 1000;

function wellFormed(random: SeededRandom, schema: DescMessage): Uint8Array {
  const known: Record<string, () => unknown> = {
    blake3: () => random.bytes(32),
    hash: () => Buffer.from(random.bytes(32)).toString('hex'),
  };
  const isDigest = (name: string) => name === 'Digest';
  return toBinary(
    schema,
    randomMessage(random, schema, ({ parent, name }) => (isDigest(parent.name) ? known[name]?.() : undefined)),
  );
}

function fuzzed(random: SeededRandom, schema: DescMessage): Uint8Array {
  const bytes = wellFormed(random, schema);
  return random.chance(0.2) ? bytes : mutateBytes(random, bytes);
}

/** A digest as text, or `refused`. */
function described(digest: () => Digest): string {
  const read = tryDecode(digest, 'invalid_argument', 'too_large');
  return read === undefined ? 'refused' : `${Buffer.from(read.hash).toString('hex')}/${read.size}`;
}

function digestsOf(list: DigestList | RemoteDigestList): string[] {
  return Array.from({ length: list.count }, (_, index) => described(() => list.at(index)));
}

/**
 * Defines a test whose rounds return whether the reader accepted the message. Both outcomes must be frequent, or the
 * test compares nothing.
 */
function itAgrees(name: string, round: (random: SeededRandom) => boolean | Promise<boolean>): void {
  let takenCount = 0;
  itRandom(
    name,
    rounds,
    async (random) => {
      if (await round(random)) takenCount++;
    },
    () => expect(Math.min(takenCount, rounds - takenCount)).toBeGreaterThan(rounds / 50),
  );
}

itAgrees('a list of digests', (random) => {
  const bytes = fuzzed(random, FindMissingRequestSchema);
  const list = DigestList.parse(bytes);
  if (list === undefined) return false;
  const { digests, asParts, copiesMin } = fromBinary(FindMissingRequestSchema, bytes);
  expect([digestsOf(list), list.hasFlag, 0]).toEqual([
    digests.map((digest) => described(() => fromDigestMessage(digest))),
    asParts,
    copiesMin,
  ]);
  return true;
});

itAgrees("a list of the Remote Execution API's digests", (random) => {
  const bytes = fuzzed(random, FindMissingBlobsRequestSchema);
  const list = RemoteDigestList.parse(bytes);
  const message = decoded(FindMissingBlobsRequestSchema, bytes);
  // Only the generated code checks that the instance name and the hashes are UTF-8.
  if (list === undefined || message === undefined) return false;
  expect([digestsOf(list), list.digestFunction]).toEqual([
    message.blobDigests.map((digest) => described(() => fromRemoteDigest(digest))),
    message.digestFunction,
  ]);
  return true;
});

itAgrees('a batch of blobs', async (random) => {
  const bytes = fuzzed(random, BatchWriteRequestSchema);
  const batch = await decodeBatchWrite(bytes, () => undefined);
  if (batch === undefined) return false;
  const { items, asParts, copiesMin } = fromBinary(BatchWriteRequestSchema, bytes);
  expect([
    batch.blobs.map(({ digest, bytes }) => [described(() => digest), bytes]),
    batch.collectable === true,
    0,
  ]).toEqual([items.map(({ digest, data }) => [described(() => fromDigestMessage(digest)), data]), asParts, copiesMin]);
  return true;
});

/** The chunk after the prefix, or undefined if the reader falls back to the generated code. */
function chunkBehind(prefix: MessagePrefix, message: Uint8Array): Uint8Array | undefined {
  for (const [at, byte] of message.entries()) {
    const isChunk = prefix.take(byte, message.length - at - 1);
    if (isChunk !== undefined) return isChunk ? message.subarray(at + 1) : undefined;
  }
  return undefined;
}

itAgrees('a chunk of an upload', (random) => {
  const bytes = fuzzed(random, UploadRequestSchema);
  const chunk = chunkBehind(new ChunkPrefix(), bytes);
  if (chunk !== undefined)
    expect(fromBinary(UploadRequestSchema, bytes).payload).toEqual({ case: 'chunk', value: chunk });
  return chunk !== undefined;
});

itAgrees('a chunk of a ByteStream write', (random) => {
  const bytes = fuzzed(random, WriteRequestSchema);
  let taken = {};
  const take = (offset: number, finishWrite: boolean) => {
    taken = { writeOffset: BigInt(offset), finishWrite };
  };
  const chunk = chunkBehind(new WritePrefix({ take }), bytes);
  if (chunk !== undefined) expect(fromBinary(WriteRequestSchema, bytes)).toMatchObject({ data: chunk, ...taken });
  return chunk !== undefined;
});

function randomResult(random: SeededRandom): MessageShape<typeof ActionResultSchema> | undefined {
  try {
    return fromBinary(ActionResultSchema, fuzzed(random, ActionResultSchema));
  } catch {
    return undefined;
  }
}

itAgrees('the outputs of an action result', (random) => {
  const decoded = randomResult(random);
  if (decoded === undefined) return false;
  const { outputFiles, outputDirectories, stdoutDigest, stderrDigest } = decoded;
  const expected = [
    [...outputFiles.map(({ digest }) => digest), stdoutDigest, stderrDigest],
    outputDirectories.map(({ treeDigest }) => treeDigest),
    outputDirectories.map(({ rootDirectoryDigest }) => rootDirectoryDigest),
  ].map((digests) =>
    digests.filter((digest) => digest !== undefined).map((digest) => described(() => fromRemoteDigest(digest))),
  );
  // The server stores a result as it has encoded it.
  const found = tryDecode(
    () => namedDigests('ActionResult', toBinary(ActionResultSchema, decoded)),
    'invalid_argument',
    'too_large',
  );
  if (found === undefined) return false;
  expect(
    [found.files, found.trees, found.directories].map((digests) => digests.map((digest) => described(() => digest))),
  ).toEqual(expected);
  return true;
});

itAgrees('a node of a tree, which has one encoding', (random) => {
  const valid = encodeNode(leaf(...sorted(randomItems(random, random.between(1, 4)))));
  const bytes = random.chance(0.1) ? valid : mutateBytes(random, valid);
  const node = tryDecode(() => decodeNode(bytes), 'invalid_argument');
  if (node === undefined) return false;
  expect(encodeNode(node)).toEqual(bytes);
  // protobuf-es drops a byte order mark at the start of a string.
  if (!Buffer.from(bytes).includes('\uFEFF'))
    expect(toBinary(TreeSchema, fromBinary(TreeSchema, bytes))).toEqual(bytes);
  return true;
});

const requests = [StructSchema, ...services.flatMap(({ methods }) => methods.map(({ input }) => input))];

itAgrees('the field count, which is never below the number of decoded elements', (random) => {
  const schema = random.pick(requests);
  const valid = wellFormed(random, schema);
  countBinaryFields(schema, valid, 10_000);
  const bytes = mutateBytes(random, valid);
  let count: number;
  try {
    count = countBinaryFields(schema, bytes, 10_000);
  } catch {
    return false;
  }
  expect(elementsIn(decoded(schema, bytes))).toBeLessThanOrEqual(count);
  return true;
});

function decoded<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema> | undefined {
  try {
    return fromBinary(schema, bytes);
  } catch {
    return undefined;
  }
}

/** Elements of all lists in a decoded message, the list of unknown fields included. */
function elementsIn(value: unknown): number {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 0;
  const own = Array.isArray(value) ? value.length : 0;
  return Object.values(value).reduce<number>((sum, inner) => sum + elementsIn(inner), own);
}
