import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { chartFile, record } from '../../bench/report.js';

it('draws the chart again with each result, from all recorded scenarios', async () => {
  const project = await mkdtemp(join(tmpdir(), 'cairn-report-'));
  onTestFinished(() => rm(project, { recursive: true }));
  await mkdir(join(project, 'bench'));
  const sync = (rate: number) =>
    `## Sync of 50,000 small files, when\n\n| files | median |\n| restic | 10 |\n| cairn | ${rate} |\n`;
  const ratiosAfter = async (name: string, part: string) => {
    await record(project, ['sync', 'other'], name, part);
    return (await readFile(join(project, chartFile), 'utf8')).match(/(?<=>)[\d.]+×/g);
  };
  expect(await ratiosAfter('sync', sync(30))).toEqual(['3.0×']);
  expect(await ratiosAfter('other', '## Other\n')).toEqual(['3.0×']);
  expect(await ratiosAfter('sync', sync(5))).toEqual(['0.50×']);
});
