import { expect, it } from 'vitest';
import { limits } from '../../../src/base/limits.js';
import { LittleWork, sizeOf } from '../../../src/cli/files/little-work.js';

const { entriesHereCountMax: countMax, hashHereBytesMax: bytesMax } = limits;

const same = (size: number) => size;

it('ends with the first file too many, and looks at none from then on', () => {
  const little = new LittleWork();
  expect(
    little.takes(
      Array.from({ length: countMax - 1 }, () => 1),
      same,
    ),
  ).toBe(true);
  expect(little.takes([1], same)).toBe(true);
  const unseen = () => expect.unreachable('looked at');
  expect(little.takes([1], unseen)).toBe(false);
  expect(little.takes([], unseen)).toBe(false);
});

it('ends with files that are too large together', () => {
  const little = new LittleWork();
  expect(little.takes([bytesMax / 2, bytesMax / 2], same)).toBe(true);
  expect(little.takes([bytesMax / 2, bytesMax / 2 + 1], same)).toBe(false);
  expect(little.takes([1], same)).toBe(false);
});

it('takes what is not there for empty', () => {
  expect(sizeOf('/none')).toBe(0);
  expect(sizeOf(import.meta.filename)).toBeGreaterThan(0);
});
