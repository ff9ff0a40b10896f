// The hand-written BatchWrite codec against the generated code, on a batch of more than two steps.

import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import {
  batchStepCount,
  decodeBatchWrite,
  encodeBatchWritten,
} from '../../../../src/api/rpc/fast-path/batch-write-wire.js';
import { BatchWriteRequestSchema, BatchWriteResponseSchema } from '../../../../src/gen/cairn/v1/blob_service_pb.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(1);
/** Strings compare much faster than thousands of bytes. */
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

it('decodes and encodes a long batch in steps', async () => {
  const items = Array.from({ length: 2 * batchStepCount + 1 }, () => {
    const data = random.bytes(random.below(300));
    return { digest: { sizeBytes: BigInt(data.length), blake3: random.bytes(32) }, data };
  });
  let pauses = 0;
  const pause = async () => void pauses++;
  const message = toBinary(BatchWriteRequestSchema, create(BatchWriteRequestSchema, { items }));
  const { blobs, collectable } = (await decodeBatchWrite(message, pause))!;
  expect(collectable).toBeUndefined();
  expect(pauses).toBe(2);
  expect(blobs.map(({ digest, bytes }) => [digest.size, hex(digest.hash), hex(bytes)])).toEqual(
    items.map(({ digest, data }) => [data.length, hex(digest.blake3), hex(data)]),
  );

  const existed = blobs.map((_, index) => index % 3 === 0);
  const frame = await encodeBatchWritten(blobs, existed, new Uint8Array(0), pause);
  expect(pauses).toBe(4);
  const response = fromBinary(BatchWriteResponseSchema, frame.subarray(5));
  expect(response.items.map((item) => [hex(item.digest!.blake3), item.status?.code, item.existed])).toEqual(
    items.map(({ digest }, index) => [hex(digest.blake3), 0, existed[index]]),
  );
});
