// `cairn cache save` and `restore` of real directories over a slow link, beside `tar | zstd | curl` to the same server; and a
// checkout that has nothing to do.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect, digestBlob, formatHash } from '../../src/client/client.js';
import { buildTree } from '../../src/format/tree/build-tree.js';
import { type Effort, median } from '../harness.js';
import { startLatencyProxy } from '../latency-proxy.js';
import { Link } from '../less-data/link.js';
import { cairn, spawnCairn } from '../processes.js';
import { describeMissing, findProgram, missingPrograms } from '../programs.js';
import { formatLimit, formatNumber } from '../report.js';
import { largeCache, spawnSecuredCairn } from '../secured-cairn.js';

const megabitsPerSecond = 100;
const roundTripMilliseconds = 20;
/** The link sets the times, so they vary little. */
const runsCountMax = 3;

export interface SavedDirectory {
  readonly path: string;
  /** The working directories of the job before and after the change. */
  readonly versions: readonly [string, string];
}

interface Cost {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly mebibytes: number;
  readonly megabytes: number;
}

type Job = Readonly<Record<'first' | 'restore' | 'next', Cost>>;

const curl = 'curl -fsS --noproxy "*" -H Expect: -H "Authorization: Bearer $CAIRN_TOKEN" "$CAIRN_SERVER/cache/$KEY"';
const tools = [
  { save: '"$NODE" "$CAIRN" cache save "$KEY" "$SAVED"', restore: '"$NODE" "$CAIRN" cache restore "$KEY" "$SAVED"' },
  { save: `tar --posix -cf - "$SAVED" | zstd -T0 | ${curl} -T -`, restore: `${curl} | zstd -d | tar -xf -` },
] as const;

const measures: readonly (readonly [label: string, step: keyof Job, of: keyof Cost, limit?: number])[] = [
  ['first save, s', 'first', 'seconds', 1.3],
  ['first save, MB', 'first', 'megabytes'],
  ['restore, s', 'restore', 'seconds', 1.3],
  ['restore, MB', 'restore', 'megabytes'],
  ['restore, client CPU s', 'restore', 'cpuSeconds', 2],
  ['save after the change, s', 'next', 'seconds', 0.6],
  ['save after the change, MB', 'next', 'megabytes', 0.1],
  ['save after the change, client CPU s', 'next', 'cpuSeconds'],
];

/** Those that `bench/fetch-directories` has made. */
export function fetchedDirectories(): SavedDirectory[] {
  const root = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'cairn-bench/directories');
  return ['node_modules', 'venv', 'target']
    .filter((path) => existsSync(join(root, path)))
    .map((path) => ({ path, versions: [join(root, path, '1'), join(root, path, '2')] }));
}

async function timed(script: string, cwd: string, variables: object, link?: Link): Promise<Cost> {
  const env = { ...process.env, NODE: process.execPath, CAIRN: cairn, UV_THREADPOOL_SIZE: undefined, ...variables };
  const before = link?.bytes ?? 0;
  const args = ['-f', '%e %U %S %M', 'bash', '-o', 'pipefail', '-c', script];
  const { stderr } = await promisify(execFile)(findProgram('time')!, args, { cwd, env });
  const [seconds = 0, user = 0, system = 0, kibibytes = 0] = stderr.trim().split('\n').at(-1)!.split(' ').map(Number);
  return {
    seconds,
    cpuSeconds: user + system,
    mebibytes: kibibytes / 1024,
    megabytes: ((link?.bytes ?? 0) - before) / 1e6,
  };
}

/** Runs each tool on each directory, against a new server. */
async function runJobs(directory: string, saved: readonly SavedDirectory[]): Promise<Job[][]> {
  const server = await spawnSecuredCairn(join(directory, 'cairn'), largeCache.flags);
  const proxy = await startLatencyProxy(server.url, roundTripMilliseconds);
  const link = await Link.open(megabitsPerSecond);
  link.target = Number(new URL(proxy.url).port);
  const access = { CAIRN_SERVER: `http://${link.address}`, CAIRN_TOKEN: server.token };
  const jobs = saved.map((): Job[] => []);
  try {
    for (const [index, { path, versions }] of saved.entries()) {
      const run = (script: string, cwd: string, version: number) =>
        timed(script, cwd, { KEY: `ci/${index}-${version}`, SAVED: path, ...access }, link);
      for (const [tool, { save, restore }] of tools.entries()) {
        const empty = join(directory, `job-${index}-${tool}`);
        await mkdir(empty);
        jobs[index]!.push({
          first: await run(save, versions[0], 1),
          restore: await run(restore, empty, 1),
          next: await run(save, versions[1], 2),
        });
        await run(`diff -r --no-dereference . '${versions[0]}'`, empty, 1);
      }
    }
    return jobs;
  } finally {
    link.close();
    await proxy.close();
    await server.close();
  }
}

async function checkoutRows(directory: string, filesCount: number): Promise<string[]> {
  const server = await spawnCairn(join(directory, 'dataset'));
  const client = connect(server.url);
  try {
    const blobs = Array.from({ length: filesCount }, (_, index) => {
      const bytes: Uint8Array = Buffer.from(`sample ${index}\n`.repeat(64));
      return { digest: digestBlob(bytes), bytes };
    });
    const items = blobs.map(({ digest }, index) => {
      const path = String(index).padStart(7, '0').replace(/^.{4}/, '$&/sample-');
      return { kind: 'file', path, digest, executable: false, readonly: false } as const;
    });
    const root = await buildTree(items, (digest, bytes) => void blobs.push({ digest, bytes }));
    await client.putSmall(blobs);
    const script = `"$NODE" "$CAIRN" checkout ${formatHash(root.digest.hash)} copy`;
    const checkout = () =>
      timed(script, directory, { CAIRN_SERVER: server.url, XDG_CACHE_HOME: join(directory, 'cache') });
    const [first, again] = [await checkout(), await checkout()];
    const ratio = again.cpuSeconds / first.cpuSeconds;
    return [
      `| a checkout of ${formatNumber(filesCount)} small files, on loopback | first | unchanged | ratio | budget |`,
      '|---|---:|---:|---:|---|',
      `| client CPU s | ${[first.cpuSeconds, again.cpuSeconds, ratio].map(formatNumber).join(' | ')} | ${formatLimit(ratio, 0.25)} |`,
      `| peak memory, MiB | ${[first.mebibytes, again.mebibytes].map(formatNumber).join(' | ')} | | ${formatLimit(again.mebibytes, 300)} |`,
    ];
  } finally {
    client.close();
    await server.close();
  }
}

export async function directoryCache(
  directory: string,
  saved: readonly SavedDirectory[],
  filesCount: number,
  effort: Effort,
): Promise<string> {
  const title = `## Directory cache: ${megabitsPerSecond} Mbit/s, at a round trip of ${roundTripMilliseconds} ms`;
  const missing = missingPrograms(['curl', 'time', 'zstd']).map(describeMissing);
  if (saved.length === 0) missing.push('Omitted: the directories are missing. `bench/fetch-directories` makes them.');
  if (missing.length > 0) return [title, '', ...missing, ''].join('\n');
  // The first tool must not pay for filling the page cache.
  for (const cwd of saved.flatMap(({ versions }) => versions)) await timed('tar -cf - . | wc -c', cwd, {});
  const runs: Job[][][] = [];
  while (runs.length < Math.min(effort.runs, runsCountMax))
    runs.push(await runJobs(join(directory, `${runs.length}`), saved));
  const rows = saved.flatMap(({ path }, index) =>
    measures.map(([label, step, of, limit]) => {
      const [ours = 0, theirs = 0] = tools.map((_, tool) => median(runs.map((jobs) => jobs[index]![tool]![step][of])));
      const figures = [ours, theirs, ours / theirs].map(formatNumber).join(' | ');
      return `| \`${path}\` | ${label} | ${figures} | ${limit ? formatLimit(ours / theirs, limit) : ''} |`;
    }),
  );
  return [
    title,
    '',
    `Both tools use one server, ${largeCache.label}, and keep nothing on the client. The change updates one dependency in place. ` +
      `Bytes count both directions. Each figure is the median of ${runs.length}; the checkouts run once.`,
    '',
    '| directory | | `cairn cache` | tar, zstd and curl | ratio | budget |',
    '|---|---|---:|---:|---:|---|',
    ...rows,
    '',
    ...(await checkoutRows(directory, filesCount)),
    '',
  ].join('\n');
}
