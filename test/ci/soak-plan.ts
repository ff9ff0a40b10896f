// How the soak divides its time among the random tests, and what it reports.

import { formatListedTest } from './test-lists.js';
import type { FileResult } from './vitest-report.js';

const unitSeconds = { s: 1, m: 60, h: 3600 } as const;

/** Seconds of a text like `90s`, `30m` or `1.5h`; undefined for any other. */
export function parseDuration(text: string): number | undefined {
  const [, count, unit] = /^(\d+(?:\.\d+)?)([smh])$/.exec(text) ?? [];
  return Number(count) > 0 ? Number(count) * unitSeconds[unit as keyof typeof unitSeconds] : undefined;
}

/**
 * How many tests the busiest worker runs at most, given the number of tests in each file. A worker takes one file at a time, and in
 * the worst order the largest file starts last.
 */
export function testsPerWorkerMax(testCounts: readonly number[], workersCount: number): number {
  const largest = Math.max(...testCounts);
  if (testCounts.length <= workersCount) return largest;
  const total = testCounts.reduce((sum, count) => sum + count, 0);
  return Math.floor((total - largest) / workersCount) + largest;
}

/** Lines for `test/failed-seeds.txt`. */
export function failedSeedLines(files: readonly FileResult[]): string[] {
  return files.flatMap(({ file, tests }) =>
    tests
      .filter(({ status, seed }) => status === 'failed' && seed !== undefined)
      .map(({ title, seed }) => formatListedTest({ file, title, value: String(seed) })),
  );
}
