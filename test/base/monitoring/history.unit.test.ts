import { expect, it } from 'vitest';
import { quantile } from '../../../src/base/monitoring/history.js';

it.each([
  { name: 'no counts', counts: [], want: undefined },
  { name: 'the first bucket', counts: [4], want: 5 },
  { name: 'a later bucket', counts: [1, 5], want: 14 },
  { name: 'values above all bounds', counts: [1, 0, 9], want: 20 },
])('estimates the median of $name', ({ counts, want }) => {
  expect(quantile(counts, [10, 20], 0.5)).toBe(want);
});
