import { expect, it } from 'vitest';
import { fileLimits } from '../../../src/base/limits/file.js';
import { transferLimits } from '../../../src/base/limits/transfer.js';
import { createCutter } from '../../../src/format/chunk/chunking.js';
import { averageChunkBytes, ChunkList, listChunks } from '../../../src/format/delta/chunk-list.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { randomEdit } from '../../support/content/edits.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';

const averageBytes = transferLimits.deltaChunkBytesMin;

/** The format, written without the code under test. */
function rowsOf(bytes: Uint8Array): Uint8Array {
  const cutter = createCutter({ kind: 'fastcdc', averageBytes });
  const rows: Uint8Array[] = [];
  for (let rest = bytes; rest.length > 0;) {
    const taken = cutter.advance(rest);
    const chunk = cutter.ended ? rest.subarray(0, taken) : rest;
    const length = Buffer.alloc(4);
    length.writeUInt32LE(chunk.length);
    rows.push(length, hashBytes(chunk).subarray(0, 16));
    rest = rest.subarray(chunk.length);
  }
  return new Uint8Array(Buffer.concat(rows));
}

itRandom(
  'lists the same chunks however the content is split, from a source that reuses its buffer',
  20,
  async (random) => {
    const bytes = randomEdit(random, random.bytes(random.pick([0, 1, 5000, 300_000, 1_300_000])));
    const buffer = new Uint8Array(bytes.length);
    function* reusing() {
      for (const piece of randomSplit(random, bytes, random.pick([3000, 100_000, 2_000_000]))) {
        buffer.set(piece);
        yield buffer.subarray(0, piece.length);
      }
    }
    const list = await listChunks(reusing(), { averageBytes });
    expect(list.rows).toEqual(rowsOf(bytes));
    expect(list.bytes).toBe(bytes.length);
  },
);

it('ends early at a boundary, from which a second list continues', async () => {
  const bytes = seededRandom(1).bytes(3_000_000);
  const first = await listChunks([bytes], { averageBytes, isEnough: (read) => read > 0 });
  expect(first.bytes).toBeLessThanOrEqual(fileLimits.uploadSliceBytes);
  const second = await listChunks([bytes.subarray(first.bytes)], { averageBytes });
  expect(new Uint8Array(Buffer.concat([first.rows, second.rows]))).toEqual(rowsOf(bytes));
});

it('recognizes its own chunks, and no others', async () => {
  const bytes = seededRandom(2).bytes(100_000);
  const list = await listChunks([bytes], { averageBytes });
  const rest = bytes.slice(list.lengthOf(0));
  expect(list.matches(1, rest)).toBe(true);
  expect(list.matches(0, rest)).toBe(false);
  expect(list.matches(1, rest.subarray(0, -1))).toBe(false);
  expect(list.matches(1, Buffer.concat([rest, rest]))).toBe(false);
  rest[rest.length - 1]! ^= 1;
  expect(list.matches(1, rest)).toBe(false);
});

it.each([
  { name: 'an incomplete row', rows: new Uint8Array(19).fill(1) },
  { name: 'an empty chunk', rows: new Uint8Array(20) },
  { name: 'an oversized chunk', rows: new Uint8Array(20).fill(255) },
])('rejects $name', ({ rows }) => {
  expect(() => new ChunkList(rows)).toThrow(expect.objectContaining({ code: 'corrupt' }));
});

it.each([
  { size: 0, want: 2 ** 14 },
  { size: 2 ** 34, want: 2 ** 14 },
  { size: 2 ** 34 + 1, want: 2 ** 15 },
  { size: 2 ** 50, want: 2 ** 20 },
])('cuts $size bytes into chunks of $want', ({ size, want }) => {
  expect(averageChunkBytes(size)).toBe(want);
});
