import { expect, it } from 'vitest';
import {
  ChunkLists,
  chunkListConcurrencyMax,
  chunkListPageMilliseconds,
} from '../../../../src/api/rpc/delta/chunk-lists.js';
import { transferLimits } from '../../../../src/base/limits/transfer.js';
import { ChunkList, listChunks } from '../../../../src/format/delta/chunk-list.js';
import { seededRandom } from '../../../support/simulation/random.js';

const bytes = seededRandom(1).bytes(400_000);
const averageBytes = transferLimits.deltaChunkBytesMin;
const { signal } = new AbortController();

/** Content whose reads are counted. Each piece advances the clock. */
function setUp({ pieceBytes = 100_000, pieceMilliseconds = 0, cacheBytes = 1_000_000 } = {}) {
  const state = { now: 0, reads: 0, reading: 0, readingMax: 0 };
  const lists = new ChunkLists({ monotonic: () => state.now }, cacheBytes);
  async function* read([range]: readonly { start: number }[]) {
    state.reads++;
    state.readingMax = Math.max(state.readingMax, ++state.reading);
    for (let at = range!.start; at < bytes.length; at += pieceBytes) {
      state.now += pieceMilliseconds;
      yield bytes.subarray(at, at + pieceBytes);
    }
    state.reading--;
  }
  const page = (key: string, start = 0, average: number = averageBytes) =>
    lists.page({ content: { key, size: bytes.length, read }, averageBytes: average, start, signal });
  return { state, page };
}

it('keeps pages apart by content, start and chunk size, and computes each once', async () => {
  const { state, page } = setUp();
  for (let round = 0; round < 2; round++) {
    for (const [key, start, average] of [['a'], ['b'], ['a', 5], ['a', 0, 2 * averageBytes]] as const) {
      await page(key, start, average);
    }
  }
  expect(state.reads).toBe(4);
});

it('evicts the least recently used page', async () => {
  const { state, page } = setUp({ cacheBytes: 2500 });
  for (const key of ['a', 'b', 'a', 'c', 'a']) await page(key);
  expect(state.reads).toBe(3);
  await page('b');
  expect(state.reads).toBe(4);
});

it('computes only a few pages concurrently, and shares a page with the calls that wait', async () => {
  const { state, page } = setUp();
  await Promise.all(Array.from({ length: 20 }, () => page('a')));
  expect(state).toMatchObject({ reads: chunkListConcurrencyMax, readingMax: chunkListConcurrencyMax });
});

it('ends a page when the store is slow, and the pages add up to the whole list', async () => {
  const { page } = setUp({ pieceMilliseconds: chunkListPageMilliseconds + 1 });
  const pages: Uint8Array[] = [];
  for (let start = 0; start < bytes.length; start += new ChunkList(pages.at(-1)!).bytes)
    pages.push(await page('a', start));
  expect(pages.length).toBeGreaterThan(3);
  expect(new Uint8Array(Buffer.concat(pages))).toEqual((await listChunks([bytes], { averageBytes })).rows);
});

it('fails if not even one chunk can be read in time', async () => {
  const { page } = setUp({ pieceBytes: 1, pieceMilliseconds: 1000 });
  await expect(page('a')).rejects.toMatchObject({ code: 'timeout' });
});

it('ends a page of a sample at the deadline, and refuses a stride that would read bytes twice', async () => {
  let now = 0;
  const lists = new ChunkLists({ monotonic: () => now });
  async function* read([range]: readonly { start: number; end: number }[]) {
    now += 0.6 * chunkListPageMilliseconds;
    yield bytes.subarray(range!.start, range!.end);
  }
  const request = { content: { key: '', size: bytes.length, read }, averageBytes, start: 10, signal };
  const windowBytes = transferLimits.sampleWindowChunksCount * averageBytes;
  const { rows, nextStart } = await lists.sample(request, windowBytes + 1);
  expect([new ChunkList(rows).bytes, nextStart]).toEqual([2 * windowBytes, 12 + 2 * windowBytes]);
  expect(() => lists.sample(request, windowBytes - 1)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
});
