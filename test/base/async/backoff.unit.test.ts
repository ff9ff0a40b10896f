import { expect, it } from 'vitest';
import { backoff } from '../../../src/base/async/backoff.js';

const always = (byte: number) => ({ bytes: (count: number) => new Uint8Array(count).fill(byte) });

it('doubles up to the maximum, with jitter in the upper half', () => {
  const range = { first: 10, most: 60 };
  expect([0, 1, 2, 3, 5000].map((failures) => backoff(failures, range, always(0)))).toEqual([5, 10, 20, 30, 30]);
  expect(backoff(5000, range, always(255))).toBeGreaterThan(59);
  expect(backoff(5000, range, always(255))).toBeLessThanOrEqual(60);
});
