import { expect, it } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import type { ByteRange } from '../../../../src/base/range.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { decompress } from '../../../../src/lib/zstd/zstd.js';
import { compressBlob } from '../../../../src/store/cas/encoding/compress-blob.js';
import { compressibleBytes, noPause } from '../../../support/content/converted-blobs.js';
import { seededRandom } from '../../../support/simulation/random.js';

const { blockBytes } = storeLimits;

async function compressed(bytes: Uint8Array, digest = digestBlob(bytes), pause = noPause) {
  const frames: Uint8Array[] = [];
  let readBytes = 0;
  const read = async ({ start, end }: ByteRange) => {
    readBytes += end - start;
    return bytes.subarray(start, end);
  };
  const table = await compressBlob({ digest, read }, (some) => void frames.push(...some), pause);
  return { table, frames, readBytes };
}

it('writes one frame for each block, which together are a zstd stream of the blob', async () => {
  const random = seededRandom(1);
  const bytes = compressibleBytes(random, 20 * blockBytes + 1);
  bytes.set(random.bytes(blockBytes), 3 * blockBytes);
  const { table, frames } = await compressed(bytes);
  expect(frames.map(({ length }) => length >= blockBytes)).toEqual(Array.from({ length: 21 }, (_, at) => at === 3));
  expect(decompress(concatBytes(frames), bytes.length)).toEqual(bytes);
  expect(table?.storedSize).toBe(concatBytes(frames).length);
});

it.each([
  { size: 2 ** 20, fractionMax: 0.1 },
  { size: 2 ** 25, fractionMax: 0.02 },
])('reads little of $size random bytes, and writes nothing', async ({ size, fractionMax }) => {
  const bytes = seededRandom(1).bytes(size);
  const { table, frames, readBytes } = await compressed(bytes, { ...digestBlob(new Uint8Array(1)), size });
  expect([table, frames]).toEqual([undefined, []]);
  expect(readBytes).toBeLessThan(fractionMax * size);
});

it.each([
  { zerosCount: 500, shrinks: false },
  { zerosCount: 2000, shrinks: true },
])('compresses only if that saves enough: $zerosCount zeros in 10,000 bytes', async ({ zerosCount, shrinks }) => {
  const { table } = await compressed(seededRandom(1).bytes(10_000).fill(0, 0, zerosCount));
  expect(table !== undefined).toBe(shrinks);
});

it('refuses bytes that do not have the hash', async () => {
  const digest = digestBlob(new Uint8Array(5000));
  await expect(compressed(new Uint8Array(5000).fill(1), digest)).rejects.toMatchObject({ code: 'corrupt' });
});

it('pauses for each block', async () => {
  let pausesCount = 0;
  await compressed(new Uint8Array(5 * blockBytes), undefined, async () => void pausesCount++);
  expect(pausesCount).toBe(5);
});
