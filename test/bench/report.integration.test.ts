import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { chartFile, record } from '../../bench/report.js';

it('draws the chart again with each result, from all recorded scenarios', async () => {
  const project = await mkdtemp(join(tmpdir(), 'cairn-report-'));
  onTestFinished(() => rm(project, { recursive: true }));
  await mkdir(join(project, 'bench'));
  const build = (rate: number) =>
    `## Build: 300 actions from the cache\n\n| actions | median |\n| bazel-remote | 10 |\n| Cairn | ${rate} |\n`;
  const ratiosAfter = async (name: string, part: string) => {
    await record(project, ['build', 'other'], name, part);
    return (await readFile(join(project, chartFile), 'utf8')).match(/(?<=>)[\d.]+×/g);
  };
  expect(await ratiosAfter('build', build(30))).toEqual(['3.0×']);
  expect(await ratiosAfter('other', '## Other\n')).toEqual(['3.0×']);
  expect(await ratiosAfter('build', build(5))).toEqual(['0.50×']);
});
