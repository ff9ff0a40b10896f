// Measures the first deletion after a start, which needs the GC marks, and the memory that marking and collecting take.

import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { currentRevision } from '../../src/meta/current-revision.js';
import { LevelKv } from '../../src/meta/level-kv.js';
import { blobCount, deleteBlob, deleteFile, secondsFor } from '../deletions.js';
import { concurrently } from '../harness.js';
import { blobsPerFile, fillWithFiles } from '../many-files.js';
import { processorSeconds, type ServerProcess, spawnCairn } from '../processes.js';
import { formatNumber } from '../report.js';
import { defaultThreads } from '../servers.js';

const filesPerComplete = 100;
const deletesInFlight = 32;
const budget = { seconds: 5, mib: 500 };

/** Returns the report section. */
export async function firstDeletion(directory: string, files: number, kept?: string): Promise<string> {
  const data = join(directory, 'data');
  const ids = await fillWithFiles(data, files, { filesPerComplete, kept });
  const kill = (server: ServerProcess) => server.kill();
  const rows = [
    await measureStart(data, 'without saved marks', (server) => server.close()),
    await measureStart(data, `after a shutdown; then ${formatNumber(ids.length)} files are collected`, kill, ids),
    await measureStart(data, 'after SIGKILL, with those changes in the history', kill),
  ];
  await compactHistory(data);
  rows.push(await measureStart(data, 'after SIGKILL, with the history compacted', kill));
  const { size } = await stat(join(data, 'marks'));
  return [
    `## First deletion after a start: ${formatNumber(files)} files, each of ${blobsPerFile} blobs`,
    '',
    `One server with its default workers. The store is written directly. Each file has what marking reads: a version row and a manifest of distinct chunks. Only one file in ${filesPerComplete} also has its name and its chunks stored. Memory is the peak resident size, and its growth since the server became ready. Mapped files are LevelDB's tables in the page cache, at the end of the run. The saved marks take ${formatNumber(size / 2 ** 20)} MiB.`,
    '',
    `| start | seconds, ≤ ${budget.seconds} | CPU seconds | peak MiB | growth, ≤ ${budget.mib} MiB | growth without mapped files |`,
    '|---|---:|---:|---:|---:|---:|',
    ...rows,
    '',
  ].join('\n');
}

/** Returns a row of the table. Only the memory includes collecting the `deleted` files. */
async function measureStart(
  data: string,
  name: string,
  stop: (server: ServerProcess) => Promise<void>,
  deleted: readonly string[] = [],
): Promise<string> {
  const server = await spawnCairn(data, [defaultThreads]);
  try {
    const [idle, idleSeconds] = [await memoryMib(server), await processorSeconds(server)];
    const seconds = await secondsFor(() => deleteBlob(server));
    const processor = (await processorSeconds(server)) - idleSeconds;
    const left = (await blobCount(server)) - Math.floor(0.99 * deleted.length * blobsPerFile);
    await concurrently(deletesInFlight, deleted.length, (index) => deleteFile(server, deleted[index]!));
    while ((await blobCount(server)) > left) await sleep(100);
    const { peak, mapped } = await memoryMib(server);
    const growth = peak - idle.resident;
    const cells = [
      judged(seconds, budget.seconds),
      ...[processor, peak].map(formatNumber),
      ...[growth, growth - (mapped - idle.mapped)].map((mib) => judged(mib, budget.mib)),
    ];
    return `| ${name} | ${cells.join(' | ')} |`;
  } finally {
    await stop(server);
  }
}

function judged(value: number, most: number): string {
  return `${formatNumber(value)}${value > most ? ' **missed**' : ''}`;
}

async function memoryMib({ pid }: ServerProcess) {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  const mib = (field: string) => Number.parseInt(status.split(`${field}:`)[1]!, 10) / 1024;
  return { resident: mib('VmRSS'), peak: mib('VmHWM'), mapped: mib('RssFile') };
}

async function compactHistory(data: string): Promise<void> {
  const kv = await LevelKv.open({ directory: join(data, 'meta'), nodeId: 'bench' });
  try {
    await kv.compact(await currentRevision(kv));
  } finally {
    await kv.close();
  }
}
