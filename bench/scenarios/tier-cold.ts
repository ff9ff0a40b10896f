// Jobs that start together behind a tier that has seen none of their content, beside the same jobs without the tier.

import { execFile } from 'node:child_process';
import { hash, randomBytes, randomUUID } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Effort, median } from '../harness.js';
import { startLatencyProxy } from '../latency-proxy.js';
import { Link } from '../less-data/link.js';
import { cairn, spawnCairn } from '../processes.js';
import { formatLimit, formatNumber } from '../report.js';
import { largeCache, spawnSecuredCairn } from '../secured-cairn.js';

const [entryFilesCount, entryFileBytes, outputBytes] = [250, 200_000, 5_000_000];

interface Row {
  readonly name: string;
  readonly url: string;
  readonly jobsCount: number;
  /** Targets: the most megabytes on the link at full scale, and the greatest ratio to the time of the first row. */
  readonly megabytesMax?: number;
  readonly ratioMax?: number;
}

/** Creates new content, and returns the job that moves it. */
type Prepare = () => Promise<(url: string, job: number) => Promise<unknown>>;

export async function coldTier(
  directory: string,
  { roundTripMilliseconds, megabitsPerSecond }: Readonly<Record<'roundTripMilliseconds' | 'megabitsPerSecond', number>>,
  scale: number,
  { warmUps, runs }: Effort,
): Promise<string> {
  const opened: { close(): unknown }[] = [];
  const closedLater = <T extends { close(): unknown }>(resource: T): T => {
    opened.unshift(resource);
    return resource;
  };
  try {
    const central = closedLater(await spawnSecuredCairn(join(directory, 'central'), largeCache.flags));
    const link = closedLater(await Link.open(megabitsPerSecond));
    link.target = Number(new URL(central.url).port);
    const far = closedLater(await startLatencyProxy(`http://${link.address}`, roundTripMilliseconds));
    const env = { ...process.env, CAIRN_UPSTREAM_TOKEN: central.token };
    const near = closedLater(await spawnCairn(join(directory, 'tier'), [`--upstream=${far.url}`], { env }));

    const jobs = join(directory, 'jobs');
    const command = async (url: string, job: string, ...args: string[]) => {
      await mkdir(join(jobs, job), { recursive: true });
      await promisify(execFile)(process.execPath, [cairn, 'cache', ...args, 'deps'], {
        cwd: join(jobs, job),
        env: { ...process.env, CAIRN_SERVER: url, CAIRN_TOKEN: central.token },
      });
    };
    const filesCount = Math.ceil(entryFilesCount * scale);
    const restore: Prepare = async () => {
      const key = `bench/${randomUUID()}`;
      await rm(jobs, { recursive: true, force: true });
      await mkdir(join(jobs, 'saved/deps'), { recursive: true });
      for (let file = 0; file < filesCount; file++)
        await writeFile(join(jobs, `saved/deps/${file}`), randomBytes(entryFileBytes));
      await command(central.url, 'saved', 'save', key);
      return (url, job) => command(url, `${job}`, 'restore', key);
    };
    const upload: Prepare = async () => {
      const body = randomBytes(Math.ceil(outputBytes * scale));
      const path = `/cas/${hash('sha256', body)}`;
      return async (url) => {
        const response = await fetch(url + path, { method: 'PUT', headers: central.headers, body });
        const text = await response.text();
        if (!response.ok) throw new Error(`an upload has failed: ${text}`);
      };
    };

    const section = async (title: string, about: string, prepare: Prepare, many: Omit<Row, 'name' | 'url'>) => {
      const rows: Row[] = [
        { name: 'one job without a tier', url: far.url, jobsCount: 1 },
        { name: 'one job through a cold tier', url: near.url, jobsCount: 1, ratioMax: 1.1 },
        { name: `${many.jobsCount} jobs through a cold tier`, url: near.url, ...many },
        { name: `no tier for ${many.jobsCount} jobs`, url: far.url, jobsCount: many.jobsCount },
      ];
      const samples = rows.map(() => ({ seconds: [] as number[], megabytes: [] as number[] }));
      for (let round = -warmUps; round < runs; round++) {
        for (const [index, { url, jobsCount }] of rows.entries()) {
          const run = await prepare();
          const [bytesBefore, start] = [link.bytes, performance.now()];
          await Promise.all(Array.from({ length: jobsCount }, (_, job) => run(url, job)));
          if (round < 0) continue;
          samples[index]!.seconds.push((performance.now() - start) / 1000);
          samples[index]!.megabytes.push((link.bytes - bytesBefore) / 1e6);
        }
      }
      const lines = rows.map(({ name, megabytesMax, ratioMax }, index) => {
        const [seconds, megabytes] = [median(samples[index]!.seconds), median(samples[index]!.megabytes)];
        const ratio = seconds / median(samples[0]!.seconds);
        const budgets = [
          ...(megabytesMax === undefined ? [] : [`MB ${formatLimit(megabytes, megabytesMax)}`]),
          ...(ratioMax === undefined ? [] : [`ratio ${formatLimit(ratio, ratioMax)}`]),
        ];
        return `| ${name} | ${formatNumber(megabytes)} | ${formatNumber(seconds)} | ${ratio.toFixed(2)} | ${budgets.join('; ')} |`;
      });
      const where = `The link has a round trip of ${roundTripMilliseconds} ms and ${megabitsPerSecond} Mbit/s. Each run has new random bytes.`;
      const head = ['| jobs | MB on the link | seconds | ratio of the times | budget |', '|---|---:|---:|---:|---|'];
      return [`## Cold tier: ${title}`, '', `${about} ${where}`, '', ...head, ...lines, ''].join('\n');
    };
    return [
      await section(
        `restores of one entry of ${formatNumber((filesCount * entryFileBytes) / 1e6)} MB`,
        `Each job is a \`cairn cache restore\` of ${filesCount} files, and all run on the machine of the servers.`,
        restore,
        { jobsCount: 8, megabytesMax: 60, ratioMax: 1.5 },
      ),
      await section(
        `uploads of one output of ${formatNumber((outputBytes * scale) / 1e6)} MB`,
        "Each job is a PUT of Bazel's HTTP protocol.",
        upload,
        { jobsCount: 20, megabytesMax: 12 },
      ),
    ].join('\n');
  } finally {
    for (const resource of opened) await resource.close();
  }
}
