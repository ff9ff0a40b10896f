import { expect, it } from 'vitest';
import { planCompaction, planForCache } from '../../../src/store/cas/compaction-plan.js';

/** Segments with these dead percentages, oldest first. */
const logOf = (percentages: readonly number[]) =>
  percentages.map((gainBytes, id) => ({ id, gainBytes, bytes: 100, sealed: true }));
const intact = Array(10).fill(0);

it.each([
  ['usual', [60]],
  ['thorough', [60, 30]],
  ['exhausted', [60, 30, 10]],
  ['full-disk', [60, 30, 10, 1]],
] as const)('accepts a smaller gain the more the space is needed: %s', (need, expected) => {
  expect(planCompaction(logOf([0, 10, 60, 1, 30]), need).map(({ gainBytes }) => gainBytes)).toEqual(expected);
});

it.each([
  ['waits while little of its log is dead', [0, 70, ...intact], []],
  ['always takes a segment that is nearly empty', [0, 95, ...intact], [95]],
  ['takes no more than it needs, best first', [0, 40, 80, 60, ...intact], [80]],
  ['prefers the oldest segment', [50, 80, 30, ...intact], [50]],
  ['never copies more than three times its gain', [24, 24, 24], []],
])('a full cache %s', (_, percentages, expected) => {
  const log = logOf(percentages);
  expect(planForCache(log, log).map(({ gainBytes }) => gainBytes)).toEqual(expected);
});
