// What named files cost later: when the store has ten times as many, and when half of them are deleted.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { kib, mib } from '../../src/base/units.js';
import { FileLoad } from '../file-load.js';
import { concurrently, type Effort, measure } from '../harness.js';
import { cairnFiles } from '../peers/file-stores.js';
import { counterOf } from '../processes.js';
import { formatLimit, formatNumber } from '../report.js';
import { spawnSecuredCairn, withToken } from '../secured-cairn.js';
import { allocatedBytes } from '../trace-run.js';

const growthMax = 1.33;
const reclaimSecondsMax = 300;

/** `count` is the number of files in the smaller store. */
export async function fileGrowth(directory: string, count: number, effort: Effort): Promise<string> {
  return [
    '## File growth: ten times the files, and deleting half',
    '',
    `Cairn runs ${withToken}. The client is this process, with 16 calls in flight. It reads random names.`,
    '',
    ...(await measureGrowth(directory, count, effort)),
    '',
    await measureReclaim(join(directory, 'halved'), Math.max(100, count / 5)),
    '',
  ].join('\n');
}

async function filled(directory: string, size: number, count: number): Promise<FileLoad> {
  const load = new FileLoad(cairnFiles(await spawnSecuredCairn(directory, [], 'read,write,delete')), size);
  await load.subject(load.put, 64, Infinity, count).run();
  return load;
}

async function measureGrowth(directory: string, count: number, effort: Effort): Promise<string[]> {
  const counts = [10 * count, count];
  const loads: FileLoad[] = [];
  try {
    for (const each of counts) loads.unshift(await filled(join(directory, `${each}`), 4 * kib, each));
    const lines = [
      `| µs of CPU time | ${formatNumber(count)} files | ${formatNumber(10 * count)} files | ratio | budget |`,
      '|---|---:|---:|---:|---|',
    ];
    for (const [call, calls] of [
      ['get', count],
      ['put', count / 10],
    ] as const) {
      const subjects = loads.map((load) => load.subject(load[call], 16, Infinity, calls));
      const [few, many] = (await measure({ subjects }, effort)).map(({ microseconds }) => microseconds) as [
        number,
        number,
      ];
      lines.push(
        `| ${call} 4 KiB | ${[few, many, many / few].map(formatNumber).join(' | ')} | ${formatLimit(many / few, growthMax)} |`,
      );
    }
    return lines;
  } finally {
    await Promise.all(loads.map(({ store }) => store.close()));
  }
}

/** Deleting every other file is the worst case for half of them: no segment of the log becomes empty. */
async function measureReclaim(directory: string, count: number): Promise<string> {
  const { store, names, size } = await filled(directory, 300 * kib, count);
  try {
    const logBytes = () => allocatedBytes(join(directory, 'log'));
    const writtenBytes = () => counterOf(store.servers[0]!, 'io', 'write_bytes');
    const [before, writtenBefore] = [await logBytes(), await writtenBytes()];
    await concurrently(16, count / 2, async (index) => void (await store.remove!(names[2 * index]!)));
    const [deletedBytes, start] = [(size * count) / 2, performance.now()];
    const seconds = () => (performance.now() - start) / 1000;
    while ((await logBytes()) > before - 0.95 * deletedBytes && seconds() < reclaimSecondsMax) await sleep(500);
    const figures = [before, deletedBytes, before - (await logBytes()), (await writtenBytes()) - writtenBefore];
    return [
      `| every other of ${formatNumber(count)} files of 300 KiB | log, MiB | deleted, MiB | freed, MiB | written meanwhile, MiB | seconds |`,
      '|---|---:|---:|---:|---:|---:|',
      `| without an operator | ${[...figures.map((bytes) => bytes / mib), seconds()].map(formatNumber).join(' | ')} |`,
    ].join('\n');
  } finally {
    await store.close();
  }
}
