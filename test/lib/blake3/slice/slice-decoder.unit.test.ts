// Slices against those of a plain implementation, and damaged in every way.

import { describe, expect, it } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { openSlice, sliceOf } from '../../../support/content/slices.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { randomSplit } from '../../../support/simulation/random.js';
import { knownInput } from '../known-vectors.js';
import { plainSlice } from './plain-tree.js';

const groupBytes = 16_384;

function expectCorrupt(failure: unknown): void {
  if (failure instanceof CairnError && failure.code === 'corrupt') return;
  expect(failure).toMatchObject({ code: 'corrupt' });
}

itRandom('verifies any range of any blob, and matches the reference slice', 20, async (random) => {
  const bytesOfGroup = random.pick([1024, 1024, 2048, groupBytes]);
  const border = bytesOfGroup * random.pick([0, 1, 2, 3, 4, 5, 7, 8, 9]);
  const size = Math.max(0, border + random.pick([-1, 0, 1, random.below(bytesOfGroup)]));
  const blob = random.bytes(size);
  const start = random.below(size + 3);
  const end = random.chance(0.2) ? undefined : start + random.below(size + 3);
  const slice = await sliceOf(blob, { start, end }, bytesOfGroup);
  expect(Buffer.compare(slice, plainSlice(blob, start, end ?? size, bytesOfGroup))).toBe(0);
  const pieces = randomSplit(random, slice, random.pick([10, 1000, 100_000]));
  const { proven, failure } = openSlice(pieces, digestBlob(blob).hash, { start, end }, bytesOfGroup);
  expect(failure).toBeUndefined();
  expect(Buffer.compare(proven, blob.subarray(start, end))).toBe(0);
});

describe('a damaged slice', () => {
  const blob = knownInput(2500);
  const { hash } = digestBlob(blob);
  const wanted = { start: 1000, end: 1100 };

  it('is refused whichever bit is flipped, and yields only verified bytes', async () => {
    for (const wanted of [{ start: 1000, end: 1100 }, { start: 2048 }, { start: 2500 }]) {
      const slice = await sliceOf(blob, wanted, 1024);
      const right = blob.subarray(wanted.start, wanted.end);
      expect(openSlice([slice], hash, wanted, 1024)).toEqual({ proven: right, failure: undefined });
      // Every third bit, which cycles through all positions in a byte.
      for (let bit = 0; bit < 8 * slice.length; bit += 3) {
        const damaged = new Uint8Array(slice);
        damaged[bit >> 3]! ^= 1 << (bit & 7);
        const { proven, failure } = openSlice([damaged], hash, wanted, 1024);
        if (Buffer.compare(proven, right.subarray(0, proven.length)) !== 0) expect(proven).toEqual(right);
        // If the range ends before the last group, a wrong size is neither noticed nor revealed.
        if (failure !== undefined || wanted.end === undefined || bit >= 64) expectCorrupt(failure);
        else expect(proven).toEqual(right);
      }
    }
  });

  it('is refused when truncated or extended', async () => {
    const slice = await sliceOf(blob, wanted, 1024);
    for (let length = 0; length < slice.length; length++) {
      expectCorrupt(openSlice([slice.subarray(0, length)], hash, wanted, 1024).failure);
    }
    expectCorrupt(openSlice([slice, Uint8Array.of(0)], hash, wanted, 1024).failure);
  });

  it('is refused when it includes the last group and claims a wrong size', async () => {
    for (const size of [0, 1, 2499, 2501, 2 ** 40, 2 ** 41]) {
      for (const start of [2499, 2500, 2 ** 41]) {
        const forged = new Uint8Array(await sliceOf(blob, { start, end: start }, 1024));
        new DataView(forged.buffer, forged.byteOffset).setBigUint64(0, BigInt(size), true);
        expectCorrupt(openSlice([forged], hash, { start, end: start }, 1024).failure);
      }
    }
    expectCorrupt(openSlice([new Uint8Array(8)], hash, { start: 5 }).failure);
  });

  it('reports where it is damaged, after yielding the verified bytes', async () => {
    const large = knownInput(5 * groupBytes);
    const slice = await sliceOf(large, { start: 0 });
    slice[slice.length - 1]! ^= 1;
    const { proven, failure } = openSlice([slice], digestBlob(large).hash, { start: 0 });
    expect(proven.length).toBe(4 * groupBytes);
    expect(String(failure)).toContain(`${4 * groupBytes}`);
  });
});

it('computes the parents of more than one run', async () => {
  const blob = knownInput(2 * 2 ** 20 + 70_000);
  const wanted = { start: 2 ** 20 - 1, end: 2 ** 20 + 1 };
  const slice = await sliceOf(blob, wanted);
  expect(openSlice([slice], digestBlob(blob).hash, wanted)).toEqual({
    proven: blob.subarray(wanted.start, wanted.end),
    failure: undefined,
  });
});
