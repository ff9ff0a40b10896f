import { expect, it } from 'vitest';
import { drawChart } from '../../bench/chart.js';
import { compareWithPeers, formatComparison } from '../../bench/comparison.js';
import { chartFile, resultsFile } from '../../bench/report.js';
import { readProjectFile } from '../support/runner/source-tree.js';

const results = readProjectFile(resultsFile);
const recorded = compareWithPeers(results);

const sample = compareWithPeers(`## File stores: named files on one server

| µs of CPU time | Cairn | MinIO |
| put 4 MiB | 4,324 (9) | 1,081 (8) |

## Small downloads over gRPC

| downloads per second | median |
| Download over gRPC, one thread | 10 |
| Download over gRPC, by default | 400 |
| bazel-remote, ByteStream.Read | 100 |`);

it('has a ratio above 1 only where Cairn is better, and omits what was not recorded', () => {
  expect(sample.map(({ peer, ratio }) => [peer, ratio])).toEqual([
    ['bazel-remote', 4],
    ['MinIO', 0.25],
  ]);
});

it('shows microseconds as milliseconds, and a rate as it was recorded', () => {
  expect(sample.map(({ ours, theirs }) => [ours, theirs])).toEqual([
    ['400', '100'],
    ['4.32 ms', '1.08 ms'],
  ]);
});

it('names the winner of each row and its factor, unless the two are level', () => {
  const rows = formatComparison([...sample, { ...sample[0]!, ratio: 0.95 }])
    .split('\n')
    .slice(2);
  expect(rows.map((row) => row.split('|')[5]!.trim())).toEqual(['Cairn, by 4.0×', 'MinIO, by 4.0×', 'neither']);
});

it('draws a loss and a win by the same factor equally long, on the two sides of 1', () => {
  const [loss, win] = ['loss', 'win'].map((kind) => {
    const [, x, width] = new RegExp(`<rect class="${kind}" x="(\\d+)" \\S+ width="(\\d+)"`).exec(drawChart(sample))!;
    return { x: Number(x), width: Number(width) };
  });
  expect(loss!.width).toBeGreaterThan(0);
  expect(win).toEqual({ x: loss!.x + loss!.width, width: loss!.width });
});

it('has a chart of the recorded results', () => {
  expect(recorded).toHaveLength(12);
  expect(readProjectFile(chartFile)).toBe(drawChart(recorded));
});

it('describes the jobs with their recorded sizes', () => {
  const jobs = recorded.map(({ job }) => job).join('\n');
  // ccache opens one connection for each file that it compiles.
  const [, files] = /^\| ccache \S+ hit \| (\d+) /m.exec(results)!;
  const [, requests, size] = /DuckDB \S+ aggregates .*?\((\d+ requests), (\d+ MiB)\)/.exec(results)!;
  expect(jobs).toContain(`${files} cached C++ files`);
  expect(jobs).toContain(`${requests} for ${size}`);
});

it("is README's table", () => {
  const [, section] = /^## Performance\n(.*?)^## /ms.exec(readProjectFile('README.md'))!;
  expect(section).toContain(`](${chartFile})`);
  expect(section!.match(/^\|.*/gm)!.join('\n')).toBe(formatComparison(recorded));
});
