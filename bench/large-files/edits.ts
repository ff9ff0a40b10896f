// What the first upload of a large file and small edits of it cost, beside MinIO and rsync.

import { appendFile, open, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { mib } from '../../src/base/units.js';
import { spawnRsyncDaemon } from '../less-data/tools.js';
import { curl } from '../load.js';
import { spawnMinio } from '../peers/minio.js';
import { cairn, closeAll, counterOf, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing, missingPrograms } from '../programs.js';
import { formatLimit, formatNumber } from '../report.js';
import { defaultThreads } from '../servers.js';
import { noise, run, secondsOf } from './content.js';

const line = Buffer.from('one more line\n');

interface Cost {
  readonly seconds: number;
  readonly clientBytes: number;
  readonly serverBytes: number;
}

export async function largeFileEdits(directory: string, mebibytes: number): Promise<string> {
  const [path, size] = [join(directory, 'file'), mebibytes * mib];
  const rows: string[] = [];
  const record = (step: string, tool: string, { seconds, clientBytes, serverBytes }: Cost, budgets: string[] = []) => {
    const figures = [seconds, clientBytes / size, serverBytes / mib].map(formatNumber);
    rows.push(`| ${[step, tool, ...figures, budgets.join('; ')].join(' | ')} |`);
  };
  const clientBudget = ({ clientBytes }: Cost, most: number) => `client ${formatLimit(clientBytes / size, most)}`;
  const editBudgets = (cost: Cost) => [
    clientBudget(cost, 2.1),
    `server ${formatLimit(cost.serverBytes / mib, 0.02 * mebibytes + 16)}`,
  ];

  await writeFile(path, noise(mebibytes));
  const minio = await spawnMinio();
  if (minio !== undefined) {
    const cost = await measure(minio, path, () => curl(minio.urlFor('PUT', 'file'), path)).finally(() => minio.close());
    record('first upload, or any edit', 'MinIO, by curl', cost);
  }
  const server = await spawnCairn(join(directory, 'cairn'), [defaultThreads]);
  const daemon = await spawnRsyncDaemon(join(directory, 'rsync'));
  const env = { ...process.env, XDG_CACHE_HOME: join(directory, 'cache') };
  const put = () =>
    measure(server, path, () => run(process.execPath, [cairn, 'file', 'put', path, '--server', server.url], { env }));
  const rsync = async (step: string) => {
    if (daemon === undefined) return;
    const args = ['--inplace', '--fsync', path, `rsync://127.0.0.1:${daemon.port}/data/`];
    record(step, 'rsync', await measure(daemon, path, () => run('rsync', args)));
  };
  try {
    await rsync('first upload');
    const first = await put();
    record('first upload', 'Cairn', first, [clientBudget(first, 1.05)]);
    await appendFile(path, line);
    const append = await put();
    const ratio = append.seconds / first.seconds;
    record('append', 'Cairn', append, [
      ...editBudgets(append),
      `time ${formatLimit(ratio, 0.4)} × the first upload: ${formatNumber(ratio)}`,
    ]);
    await rsync('append');
    await rm(join(directory, 'rsync'), { recursive: true });
    for (const step of ['overwrite', 'insertion']) {
      await (step === 'overwrite' ? edit(path, size / 2, false) : edit(path, (7 * size) / 8, true));
      const cost = await put();
      record(step, 'Cairn', cost, editBudgets(cost));
    }
  } finally {
    await closeAll([server, daemon]);
  }
  return [
    `## Large files: edits of ${line.length} bytes in ${formatNumber(mebibytes)} MiB`,
    '',
    'One run of `cairn file put`, and of `rsync --inplace --fsync`, which keeps no earlier version. Reads include sockets. The files may exceed the page cache.',
    '',
    '| step | program | seconds | client reads, × the file | server reads, MiB | budget |',
    '|---|---|---:|---:|---:|---|',
    ...rows,
    '',
    ...missingPrograms(['minio', 'rsync']).map((name) => `${describeMissing(name)}\n`),
  ].join('\n');
}

/** A process's count includes its children once they have ended: the client here, and the receiver in rsync's daemon. */
async function measure(server: ServerProcess, path: string, upload: () => Promise<unknown>): Promise<Cost> {
  const counts = async () => {
    await sleep(200);
    return Promise.all([counterOf(process, 'io', 'rchar'), counterOf(server, 'io', 'rchar')]);
  };
  await run('sync', [path]);
  const before = await counts();
  const seconds = await secondsOf(upload);
  const after = await counts();
  return { seconds, clientBytes: after[0] - before[0], serverBytes: after[1] - before[1] };
}

async function edit(path: string, at: number, inserts: boolean): Promise<void> {
  const [file, buffer] = [await open(path, 'r+'), Buffer.alloc(8 * mib)];
  try {
    for (let end = inserts ? (await file.stat()).size : at; end > at; end -= buffer.length) {
      const start = Math.max(at, end - buffer.length);
      await file.read(buffer, 0, end - start, start);
      await file.write(buffer, 0, end - start, start + line.length);
    }
    await file.write(line, 0, line.length, at);
  } finally {
    await file.close();
  }
}
