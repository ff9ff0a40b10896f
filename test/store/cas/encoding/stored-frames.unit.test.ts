// The frames of a file whose table has several pages. The frames are a few bytes each, and are never decompressed.

import { expect, it } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import type { ByteRange } from '../../../../src/base/range.js';
import type { RecordReader } from '../../../../src/lib/log/record-reader.js';
import { FrameTable } from '../../../../src/store/cas/encoding/frame-table.js';
import { FileFrames, framePageBlocks } from '../../../../src/store/cas/encoding/stored-frames.js';
import { seededRandom } from '../../../support/simulation/random.js';

const blocksCount = 2 * framePageBlocks + 100;
const readBlocksMax = storeLimits.readBytesMax / storeLimits.blockBytes + 1;
const random = seededRandom(1);
const frames = Array.from({ length: blocksCount }, () => Buffer.from(random.bytes(random.between(1, 9))));
const table = FrameTable.empty(blocksCount);
for (const frame of frames) table.append(frame);

function open(stored = concatBytes(frames)) {
  const pages: ByteRange[] = [];
  const record = {
    payloadBytes: table.bytes.length,
    async read(range: ByteRange) {
      pages.push(range);
      return table.bytes.subarray(range.start, range.end);
    },
  } as Partial<RecordReader> as RecordReader;
  const read = async (target: Uint8Array, position: number) => {
    const bytes = stored.subarray(position, position + target.length);
    target.set(bytes);
    return bytes.length;
  };
  return { pages, file: new FileFrames({ file: { path: 'file', read }, record, closeFile: async () => {} }) };
}

it('reads concurrently on both sides of every edge of a page', async () => {
  const { file } = open();
  const edges = [0, framePageBlocks, blocksCount - framePageBlocks, 2 * framePageBlocks, blocksCount];
  const firsts = edges.flatMap((edge) => [-readBlocksMax, -2, -1, 0, 1, 2].map((distance) => edge + distance));
  const reads = firsts
    .filter((first) => first >= 0 && first < blocksCount)
    .flatMap((first) => [1, readBlocksMax].map((count) => [first, Math.min(blocksCount, first + count)] as const));
  const check = async ([first, end]: readonly [number, number]) =>
    expect(await file.read(first, end)).toEqual(frames.slice(first, end));
  for (const read of [...reads, ...reads.toReversed()]) await check(read);
  await Promise.all(reads.map(check));
});

it('loads each page once for a sequential reader', async () => {
  const { file, pages } = open();
  for (let first = 0; first < blocksCount; first += 16) await file.read(first, Math.min(blocksCount, first + 16));
  expect(pages).toHaveLength(3);
  expect(Math.max(...pages.map(({ start, end }) => end - start))).toBeLessThan(table.bytes.length / 2);
});

it('fails only the reads that touch a damaged or missing frame', async () => {
  const stored = concatBytes(frames).slice(0, -1);
  stored[table.startOf(5000)]! ^= 1;
  const { file } = open(stored);
  await expect(file.read(4999, 5001)).rejects.toMatchObject({ code: 'corrupt' });
  await expect(file.read(blocksCount - 1, blocksCount)).rejects.toMatchObject({ code: 'corrupt' });
  expect(await file.read(5001, 5003)).toEqual(frames.slice(5001, 5003));
});
