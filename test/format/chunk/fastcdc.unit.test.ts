// Checks FastCDC against a direct implementation of the paper, and its two hash implementations against each other.

import { describe, expect, it } from 'vitest';
import { type FastCdcSizes, fastCdcSizes } from '../../../src/format/chunk/fastcdc.js';
import { standardGear } from '../../../src/format/chunk/gear-table.js';
import { PlainGearHash } from '../../../src/format/chunk/plain-gear-hash.js';
import { WasmGearHash } from '../../../src/format/chunk/wasm-gear-hash.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';
import { cut, hashes } from './fastcdc-lengths.js';

/** The paper's algorithm over a whole input, with 64-bit arithmetic. */
function cutByTheBook(bytes: Uint8Array, { min, average, max }: FastCdcSizes): number[] {
  const gear = Array.from(standardGear.high, (high, i) => (BigInt(high) << 32n) | BigInt(standardGear.low[i]!));
  const word = (1n << 64n) - 1n;
  // For 1 KiB: 12 mask bits before the average size, 8 after it.
  const [strict, lax] = [0x0000d90103530000n, 0x0000001800035300n];
  const lengths: number[] = [];
  for (let start = 0; start < bytes.length; start += lengths.at(-1)!) {
    const size = Math.min(bytes.length - start, max);
    let length = size;
    let hash = 0n;
    for (let i = min; i < size - (size % 2); i++) {
      hash = ((hash << 1n) + gear[bytes[start + i]!]!) & word;
      if ((hash & (i < average ? strict : lax)) !== 0n) continue;
      length = i;
      break;
    }
    lengths.push(length);
  }
  return lengths;
}

describe('FastCDC', () => {
  itRandom('matches the paper with either hash, however the input is split', 20, (random) => {
    const sizes = fastCdcSizes(1024);
    const bytes = random.bytes(random.below(40_000));
    // Runs of equal bytes contain no boundary, and so give chunks of the maximum size.
    if (random.chance(0.3)) bytes.fill(7, random.below(bytes.length), bytes.length);
    const want = cutByTheBook(bytes, sizes);
    for (const { create } of hashes) {
      expect(cut([bytes], sizes, create(standardGear))).toEqual(want);
      const pieces = randomSplit(random, bytes, random.pick([1, 2, 3, 100, 5000, 70_000]));
      expect(cut(pieces, sizes, create(standardGear))).toEqual(want);
    }
  });

  it('matches when the last byte would be a boundary', () => {
    const random = seededRandom(1);
    const sizes = fastCdcSizes(1024);
    const bytes = random.bytes(30_000);
    const borders: number[] = [];
    let sum = 0;
    for (const length of cutByTheBook(bytes, sizes)) {
      sum += length;
      borders.push(sum);
    }
    for (const border of borders) {
      for (let end = border - 1; end <= border + 2; end++) {
        const start = bytes.subarray(0, end);
        const want = cutByTheBook(start, sizes);
        expect(cut([start.subarray(0, border), start.subarray(border)], sizes, new WasmGearHash(standardGear))).toEqual(
          want,
        );
      }
    }
  });

  it('gives the same chunks when restarted at a boundary', () => {
    const random = seededRandom(1);
    const sizes = fastCdcSizes(1024);
    const bytes = random.bytes(50_000);
    const all = cut([bytes], sizes, new PlainGearHash(standardGear));
    const rest = cut([bytes.subarray(all[0]! + all[1]!)], sizes, new PlainGearHash(standardGear));
    expect(rest).toEqual(all.slice(2));
  });

  it('respects the minimum and maximum size', () => {
    const random = seededRandom(1);
    const sizes = fastCdcSizes(4096);
    const lengths = cut([random.bytes(1 << 20)], sizes, new WasmGearHash(standardGear));
    for (const length of lengths.slice(0, -1)) {
      expect(length).toBeGreaterThanOrEqual(sizes.min);
      expect(length).toBeLessThanOrEqual(sizes.max);
    }
    expect(cut([new Uint8Array(100_000)], sizes, new WasmGearHash(standardGear))[0]).toBe(sizes.max);
  });

  it.each([0, 512, 1000, 3 << 10, 2 << 20, Number.NaN])('rejects an average of %d', (average) => {
    expect(() => fastCdcSizes(average)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
  });
});
