// The figures of docs/operating/sizing.md: two servers fill a bucket and replace some of its blobs, and a third joins.

import { randomBytes, randomInt } from 'node:crypto';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { ObjectStore } from '../../src/lib/object-store/object-store.js';
import { logFolder } from '../../src/store/bucket/format/log-names.js';
import { runFolder } from '../../src/store/bucket/format/sorted-run.js';
import { minioProgram, startMinio } from '../../test/support/bucket/minio.js';
import { postgresPrograms, startPostgres } from '../../test/support/metadata/postgres.js';
import { seaweedVariables } from '../../tools/processes/engine-processes.js';
import { concurrently } from '../harness.js';
import { type LatencyProxy, startLatencyProxy } from '../latency-proxy.js';
import { closeAll, processorSeconds, residentMib, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatNumber } from '../report.js';
import { readTask, untilTaskRests } from '../server-tasks.js';

const [latencyMilliseconds, blobBytes, batchCount, readsCount] = [30, 5000, 1000, 200];
const replacedFraction = 0.4;
const about = `Two servers without workers have their metadata in PostgreSQL, a read cache of 1 GiB, and conversions off. A proxy in this process adds ${latencyMilliseconds} ms to each request to MinIO. Clients upload blobs of ${formatNumber(blobBytes)} bytes in batches of ${formatNumber(batchCount)}. They then delete ${100 * replacedFraction} % of them at random, while they upload as many new ones. Each phase includes its maintenance. Last, a third server starts with an empty disk.`;
const filler = randomBytes(blobBytes);

export interface BucketSizingSize {
  readonly blobs: number;
  readonly waitsForMaintenance: boolean;
}

interface Deployment {
  readonly servers: readonly ServerProcess[];
  readonly proxy: LatencyProxy;
  readonly objects: ObjectStore;
}

type Figures = Record<string, number>;

export async function bucketSizing(directory: string, size: BucketSizingSize): Promise<string> {
  const { blobs } = size;
  if (!(blobs > batchCount && blobs % batchCount === 0))
    throw new Error(`--blobs must be a multiple of ${batchCount}, and larger`);
  const title = `## Bucket: sizing with ${formatNumber(blobs)} blobs`;
  if (!minioProgram || !postgresPrograms)
    return `${title}\n\n${describeMissing(minioProgram ? 'postgres' : 'minio')}\n`;
  const [minio, postgres] = await Promise.all([startMinio(minioProgram), startPostgres(postgresPrograms)]);
  const [proxy, objects] = await Promise.all([startLatencyProxy(minio.url, latencyMilliseconds), minio.open('sizing')]);
  const flags = [
    '--store=s3://cairn/sizing',
    '--meta=postgres',
    `--postgres=${postgres.url}`,
    '--cache-size=1GiB',
    '--no-compression-at-rest',
    '--no-chunk-sharing',
  ];
  const servers: ServerProcess[] = [];
  const start = async (name: string) => {
    servers.push(
      await spawnCairn(join(directory, name), [...flags, `--node-id=${name}`], { env: seaweedVariables(proxy.url) }),
    );
    return servers.at(-1)!;
  };
  try {
    const clients = [connect((await start('one')).url), connect((await start('two')).url)];
    const live = Array.from({ length: blobs }, (_, number) => number);
    const write = async (batch: number) => {
      const contents = Array.from({ length: batchCount }, (_, i) => blobOf(batch * batchCount + i));
      await clients[batch % 2]!.putMany(contents.map((bytes) => ({ digest: digestBlob(bytes), open: () => bytes })));
    };
    const replace = async (batch: number) => {
      const hashes = Array.from({ length: batchCount }, () => digestBlob(blobOf(takeAny(live))).hash);
      await clients[batch % 2]!.delete(hashes);
      await write(blobs / batchCount + batch);
    };
    const phase = (count: number, step: (batch: number) => Promise<void>) =>
      measurePhase({ servers, proxy, objects }, size, () => concurrently(4, Math.ceil(count / batchCount), step));
    const filled = await phase(blobs, write);
    const replaced = await phase(replacedFraction * blobs, replace);
    for (const client of clients) client.close();
    const joined = await measureNewServer(() => start('new'), proxy, blobs, live);
    await closeAll(servers);
    joined['MB of index on its disk'] = (await bytesIn(join(directory, 'new', 'bucket', 'index'))) / 1e6;
    return [
      title,
      '',
      about,
      '',
      ...tableOf({ upload: filled, replacement: replaced }),
      ...tableOf({ 'new server': joined }),
    ].join('\n');
  } finally {
    await closeAll(servers);
    await Promise.all([objects.close(), proxy.close()]);
    await Promise.all([postgres.stop(), minio.stop()]);
  }
}

async function measurePhase(
  { servers, proxy, objects }: Deployment,
  size: BucketSizingSize,
  work: () => Promise<void>,
): Promise<Figures> {
  const cpuSeconds = async () => sum(await Promise.all(servers.map(processorSeconds)));
  const before = { ...proxy.traffic, gets: proxy.gets.length, cpu: await cpuSeconds(), at: performance.now() };
  const most = { bytes: 0, backlog: 0, mib: 0 };
  const sample = async () => {
    most.bytes = Math.max(most.bytes, sum(await sizesBelow(objects, '')));
    for (const server of servers) {
      most.backlog = Math.max(most.backlog, (await readTask(server.url, 'bucket-packing')).backlog ?? 0);
      most.mib = Math.max(most.mib, await residentMib(server));
    }
  };
  const working = work().then(async () => {
    for (const task of size.waitsForMaintenance ? ['packing', 'tombstones', 'runs', 'deletes'] : []) {
      await Promise.all(servers.map(({ url }) => untilTaskRests(url, `bucket-${task}`)));
    }
    return true;
  });
  for (let isDone = false; !isDone; await sample())
    isDone = await Promise.race([working, sleep(5000, false, { ref: false })]);
  const [shared, runs] = [await sizesBelow(objects, logFolder), await sizesBelow(objects, runFolder)];
  const liveBytes = size.blobs * blobBytes;
  return {
    seconds: (performance.now() - before.at) / 1000,
    'CPU seconds of both servers': (await cpuSeconds()) - before.cpu,
    PUTs: proxy.traffic.puts - before.puts,
    'GETs and listings': proxy.gets.length - before.gets,
    'MB sent to the bucket': (proxy.traffic.sentBytes - before.sentBytes) / 1e6,
    'MB received from it': (proxy.traffic.receivedBytes - before.receivedBytes) / 1e6,
    'largest packing backlog of a server': most.backlog,
    'most MiB of memory of a server': most.mib,
    'most bytes in the bucket for each live byte (budget: 1.5)': most.bytes / liveBytes,
    'the same at the end': (sum(shared) + sum(runs)) / liveBytes,
    'shared objects at the end': shared.length,
    'MB of sorted runs at the end': sum(runs) / 1e6,
  };
}

async function measureNewServer(
  start: () => Promise<ServerProcess>,
  proxy: LatencyProxy,
  blobs: number,
  live: number[],
): Promise<Figures> {
  const [began, getsBefore] = [performance.now(), proxy.gets.length];
  const server = await start();
  const times = async (until: string) => ({
    [`seconds until ${until}`]: (performance.now() - began) / 1000,
    [`CPU seconds until ${until}`]: await processorSeconds(server),
  });
  const read = async () => {
    const bytes = blobOf(takeAny(live));
    const response = await fetch(`${server.url}/blobs/${hashHex(digestBlob(bytes).hash)}`);
    if (!bytes.equals(Buffer.from(await response.arrayBuffer())))
      throw new Error(`a read got ${response.status}, and not its blob`);
  };
  await read();
  const served = await times('it has served a blob');
  while (!(await (await fetch(`${server.url}/metrics`)).text()).includes(`\ncairn_store_blobs ${blobs}\n`))
    await sleep(500);
  const loaded = {
    ...(await times('its index is loaded')),
    'GETs for that': proxy.gets.slice(getsBefore).filter((path) => path.includes(runFolder) || path.includes(logFolder))
      .length,
    'MiB of memory then': await residentMib(server),
  };
  const { receivedBytes } = proxy.traffic;
  await concurrently(16, readsCount, read);
  return {
    ...served,
    ...loaded,
    'bytes received for a random cold read': (proxy.traffic.receivedBytes - receivedBytes) / readsCount,
  };
}

function blobOf(number: number): Buffer {
  const bytes = Buffer.from(filler);
  bytes.writeUInt32LE(number);
  return bytes;
}

/** Removes a random element. */
function takeAny(numbers: number[]): number {
  const at = randomInt(numbers.length);
  const taken = numbers[at]!;
  numbers[at] = numbers.at(-1)!;
  numbers.pop();
  return taken;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

async function sizesBelow(objects: ObjectStore, folder: string): Promise<number[]> {
  const sizes: number[] = [];
  for await (const { sizeBytes } of objects.list(folder)) sizes.push(sizeBytes);
  return sizes;
}

async function bytesIn(directory: string): Promise<number> {
  return sum(
    await Promise.all((await readdir(directory)).map(async (name) => (await stat(join(directory, name))).size)),
  );
}

function tableOf(columns: Readonly<Record<string, Figures>>): string[] {
  const figures = Object.values(columns);
  const row = (name: string) => `| ${name} | ${figures.map((column) => formatNumber(column[name]!)).join(' | ')} |`;
  return [
    `| | ${Object.keys(columns).join(' | ')} |`,
    `|---|${'---:|'.repeat(figures.length)}`,
    ...Object.keys(figures[0]!).map(row),
    '',
  ];
}
