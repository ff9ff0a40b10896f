import { expect, it } from 'vitest';
import { failedSeedLines, parseDuration, testsPerWorkerMax } from './soak-plan.js';
import { parseSeed, parseTestList } from './test-lists.js';

it('reads durations with a unit, and nothing else', () => {
  expect(['90s', '30m', '1.5h'].map(parseDuration)).toEqual([90, 1800, 5400]);
  expect(['', '30', '0s', '-1m', 'test/fuzz'].flatMap((text) => parseDuration(text) ?? [])).toEqual([]);
});

it.each([
  { counts: [3, 1], workers: 4, want: 3 },
  { counts: [1, 1, 1, 1, 1], workers: 4, want: 2 },
  { counts: [2, 2, 2, 2, 5], workers: 2, want: 9 },
])('the busiest of $workers workers runs $want of the tests $counts', ({ counts, workers, want }) => {
  expect(testsPerWorkerMax(counts, workers)).toBe(want);
});

it('prints the seeds of failed tests as lines of the list', () => {
  const test = (title: string, status: 'passed' | 'failed', seed: number) => ({
    title,
    fullName: '',
    status,
    message: '',
    seed,
  });
  const tests = [test('passes', 'passed', 1), test('a | b', 'failed', 0)];
  const lines = failedSeedLines([{ file: 'test/a.unit.test.ts', hasFailed: true, message: '', seconds: 1, tests }]);
  expect(parseTestList(`# a comment\n\n${lines.join('\n')}\n`)).toEqual([
    { file: 'test/a.unit.test.ts', title: 'a | b', value: '0' },
  ]);
});

it('refuses a line without a reason, and a seed that is no 32-bit number', () => {
  expect(() => parseTestList('test/a.unit.test.ts | a title | ')).toThrow();
  for (const text of ['', '1e3', '4294967296']) expect(() => parseSeed(text), text).toThrow();
});
