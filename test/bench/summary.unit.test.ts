import { expect, it } from 'vitest';
import { summarize } from '../../bench/summary.js';
import { readProjectFile } from '../support/runner/source-tree.js';

const results = readProjectFile('bench/RESULTS.md');

it('takes each figure from its own table, and marks the losses', () => {
  const summary = summarize(`## Full cache

| flat out | Cairn | bazel-remote |
| CPU seconds | 1 | 2 |

| at a steady rate | Cairn | bazel-remote |
| CPU seconds | 1,100 | 900 |
| hits in 1,000 lookups | 700 | 690 |
| p99 of a store, ms | 5 |  |

## Bucket: cold read

| MiB per second | median |
| rclone cat | 400 |
| GET of a blob | 99.5 |`);
  expect(
    summary
      .split('\n')
      .filter((line) => !line.includes('not recorded'))
      .slice(2),
  ).toEqual([
    '| Full cache: hits in 1,000 lookups | 700 | 690 | bazel-remote |',
    '| Full cache: CPU seconds for the same lookups | **1,100** | 900 | bazel-remote |',
    '| Cold read from a bucket, MiB/s | **99.5** | 400 | rclone |',
  ]);
});

it('is complete and current in RESULTS.md', () => {
  expect(summarize(results)).not.toContain('not recorded');
  expect(results).toContain(summarize(results));
});
