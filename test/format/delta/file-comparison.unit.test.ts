import { expect, it } from 'vitest';
import { concatBytes } from '../../../src/base/bytes.js';
import { kib, mib } from '../../../src/base/units.js';
import { createCutter } from '../../../src/format/chunk/chunking.js';
import { ChunkList, encodeRow, listChunks, WholeChunks } from '../../../src/format/delta/chunk-list.js';
import { FileComparison, sampleOf } from '../../../src/format/delta/file-comparison.js';
import { planDelta, sharedBytesOf } from '../../../src/format/delta/plan-delta.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { noise, spliced } from '../../support/content/edits.js';

const averageBytes = 16 * kib;
const empty = (bytes: number) => Buffer.alloc(bytes);

function* storedChunks(bytes: Buffer): Generator<Uint8Array> {
  const chunks = new WholeChunks(createCutter({ kind: 'fastcdc', averageBytes: 512 * kib }), 2 * mib);
  yield* chunks.push(bytes);
  yield* chunks.finish();
}

/** Compares as a client does, with a base that is stored as chunks. */
async function compare(base: Buffer, target: Buffer) {
  const rows = Array.from(storedChunks(base), (chunk) => encodeRow(chunk.length, hashBytes(chunk)));
  const comparison = new FileComparison(new ChunkList(concatBytes(rows)), base.length, averageBytes);
  for (const chunk of storedChunks(target)) comparison.add(chunk, hashBytes(chunk));
  const ranges = comparison.rangesToList();
  const list = async (some: typeof ranges) => {
    const lists = some.map(({ start, end }) => listChunks([base.subarray(start, end)], { averageBytes }));
    return new ChunkList(concatBytes((await Promise.all(lists)).map(({ rows }) => rows)));
  };
  const windows = sampleOf(ranges, averageBytes);
  return {
    windowsCount: windows.length,
    resembles: comparison.resembles(await list(windows), windows.length),
    listedBytes: ranges.reduce((sum, { start, end }) => sum + end - start, 0),
    sentBytes: target.length - comparison.plan(ranges, await list(ranges)).copiedBytes,
  };
}

const twoHoles = Buffer.concat([empty(3 * mib), noise(1, mib), empty(4.5 * mib), noise(2, mib)]);

it.each([
  { name: 'inside a long run', base: empty(12 * mib), at: 5 * mib },
  { name: 'after its end', base: empty(12 * mib), at: 12 * mib, text: '\0'.repeat(mib) },
  { name: 'in one of two short holes', base: twoHoles, at: mib },
])('sends little for an edit of empty space $name', async ({ base, at, text = 'edit' }) => {
  const { sentBytes, listedBytes } = await compare(base, spliced(base, at, text, text.length));
  expect(sentBytes).toBeLessThanOrEqual(128 * kib);
  expect(listedBytes).toBeLessThanOrEqual(4 * mib);
});

it('counts every window of empty space in a sample', async () => {
  const [base, target] = [empty(40 * mib), empty(40 * mib)];
  for (let at = mib; at < base.length; at += 2 * mib) {
    base.write(`old ${at}`, at);
    target.write(`new ${at}`, at);
  }
  expect(await compare(base, target)).toMatchObject({ windowsCount: 10, resembles: true });
});

it('counts empty space as shared, although its copies repeat one place of the base', async () => {
  const base = Buffer.concat([empty(128 * kib), noise(1, mib), empty(15 * mib)]);
  const target = spliced(base, mib + 128 * kib - 2, 'edit', 4);
  const { steps } = planDelta(await listChunks([base], { averageBytes }), await listChunks([target], { averageBytes }));
  expect(sharedBytesOf(steps)).toBeGreaterThan(13 * mib);
});
