import { expect, it } from 'vitest';
import { commandLimits } from '../../../src/base/limits/command.js';
import {
  mainThreadEntriesCountMax as countMax,
  InlineBudget,
  sizeOf,
} from '../../../src/client/local/inline-budget.js';

const { mainThreadHashBytesMax: bytesMax } = commandLimits;

const same = (size: number) => size;

it('is exhausted by too many files, and then skips the stat calls', () => {
  const little = new InlineBudget();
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

it('is exhausted by too many bytes', () => {
  const little = new InlineBudget();
  expect(little.takes([bytesMax / 2, bytesMax / 2], same)).toBe(true);
  expect(little.takes([bytesMax / 2, bytesMax / 2 + 1], same)).toBe(false);
  expect(little.takes([1], same)).toBe(false);
});

it('counts a missing file as empty', () => {
  expect(sizeOf('/none')).toBe(0);
  expect(sizeOf(import.meta.filename)).toBeGreaterThan(0);
});
