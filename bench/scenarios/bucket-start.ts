// The startup of a new server with an empty disk, on a bucket with few and with many blobs.

import { randomInt } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock as clock } from '../../src/base/clock.js';
import { hashHex } from '../../src/base/digest.js';
import { limits } from '../../src/base/limits.js';
import { systemRandom as random } from '../../src/base/random.js';
import { seaweedPortsCount, seaweedServer, seaweedVariables } from '../../src/cli/demo/engine-processes.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { ObjectStore } from '../../src/lib/object-store/object-store.js';
import { openObjectStore } from '../../src/lib/object-store/open-object-store.js';
import { prefixRange, textKey } from '../../src/meta/keys.js';
import type { KvStore } from '../../src/meta/kv.js';
import { PostgresKv } from '../../src/meta/postgres/postgres-kv.js';
import { commitLogPrefix, nameAfter } from '../../src/store/bucket/format/commit-log-rows.js';
import { coverageName, decodeCoverage, decodeRunRow, runFolder } from '../../src/store/bucket/format/sorted-run.js';
import { countEntries } from '../../src/store/bucket/index/run-reader.js';
import { fillBucket, numberedBlob } from '../../test/support/fill-bucket.js';
import { freePorts } from '../../test/support/free-ports.js';
import { postgresPrograms, startPostgres } from '../../test/support/postgres.js';
import { type Effort, median } from '../harness.js';
import { startLatencyProxy } from '../latency-proxy.js';
import { residentMib, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing, findProgram } from '../programs.js';
import { formatNumber } from '../report.js';

const title = '## Bucket: startup of a new server';
const latencyMilliseconds = 30;
/** Objects of this size are not packed again. */
const blobsPerObject = 40_000;
const about = `The server has an empty disk, and its metadata in PostgreSQL. A proxy in this process adds ${latencyMilliseconds} ms to each request to SeaweedFS. The blobs have about 12 bytes each, and are written directly as log objects of ${formatNumber(blobsPerObject)}. Another server has then written the sorted runs, except for up to ${formatNumber(limits.sortedRuns.uncoveredEntriesMax)} blobs. The time runs from the start of the process until it has served a random blob. The budget is 10 s, and twice the time of the first row.`;

/** Returns the report section. `counts` ascend. */
export async function bucketStart(directory: string, counts: readonly number[], effort: Effort): Promise<string> {
  const weed = findProgram('weed');
  if (!weed || !postgresPrograms) return `${title}\n\n${describeMissing(weed ? 'postgres' : 'weed')}\n`;
  const bucket = await seaweedServer(weed, join(directory, 'weed'), await freePorts(seaweedPortsCount));
  const [postgres] = await Promise.all([startPostgres(postgresPrograms), bucket.start()]);
  const proxy = await startLatencyProxy(bucket.url, latencyMilliseconds);
  const store = 's3://cairn/start';
  const environment = { variables: seaweedVariables(bucket.url), homeDirectory: directory, clock, random };
  const objects = await openObjectStore(store, { ...environment, readTextFile: async () => undefined });
  const kv = await PostgresKv.open({ url: postgres.url, schema: 'cairn', ...environment });
  /** `work` gets a function that returns the seconds since the process was started. */
  const withNewServer = async <T>(url: string, work: (server: ServerProcess, seconds: () => number) => Promise<T>) => {
    const data = join(directory, 'cairn');
    await rm(data, { recursive: true, force: true });
    const began = performance.now();
    const flags = [`--store=${store}`, '--meta=postgres', `--postgres=${postgres.url}`, '--node-id=new'];
    const server = await spawnCairn(data, flags, { env: seaweedVariables(url) });
    return work(server, () => (performance.now() - began) / 1000).finally(() => server.close());
  };
  try {
    await withNewServer(bucket.url, async () => {});
    const rows: string[] = [];
    let firstSeconds: number | undefined;
    for (const [i, count] of counts.entries()) {
      await fillBucket({ objects, kv }, counts[i - 1] ?? 0, count, blobsPerObject);
      const withoutRuns = await withNewServer(bucket.url, async (_, seconds) => {
        const started = seconds();
        while (count - (await countCovered(kv, objects)) >= limits.sortedRuns.uncoveredEntriesMax) await sleep(500);
        return started;
      });
      const starts: number[] = [];
      while (starts.length < effort.runs) {
        starts.push(await withNewServer(proxy.url, (server, seconds) => timeRead(server, count).then(seconds)));
      }
      const seconds = median(starts);
      firstSeconds ??= seconds;
      const load = await withNewServer(proxy.url, (server, seconds) => measureLoad(server, count, seconds));
      const isMet = seconds <= 10 && seconds <= 2 * firstSeconds;
      const figures = [count, seconds, withoutRuns, ...load].map(formatNumber);
      rows.push(`| ${figures.join(' | ')} | ${isMet ? 'met' : '**missed**'} |`);
    }
    return [
      ...[title, '', about, ''],
      '| blobs | seconds until it serves | the same without sorted runs or the proxy | ms for a read during the load | seconds until the index is loaded | MiB of memory then | budget |',
      '|---:|---:|---:|---:|---:|---:|---|',
      ...rows,
      '',
    ].join('\n');
  } finally {
    await Promise.all([kv.close(), objects.close(), proxy.close()]);
    await Promise.all([postgres.stop(), bucket.kill()]);
  }
}

async function countCovered(kv: KvStore, objects: ObjectStore): Promise<number> {
  let count = 0;
  for (const { key, value } of (await kv.range(prefixRange(textKey(commitLogPrefix + runFolder)))).items) {
    const run = decodeRunRow(nameAfter(commitLogPrefix, key), value)!;
    const bytes = await objects.get(coverageName(run));
    if (bytes !== undefined) count += countEntries(decodeCoverage(run, bytes));
  }
  return count;
}

/** The milliseconds for the download of a random blob. */
async function timeRead({ url }: ServerProcess, count: number): Promise<number> {
  const [bytes, began] = [numberedBlob(randomInt(count)), performance.now()];
  const received = await (await fetch(`${url}/blobs/${hashHex(digestBlob(bytes).hash)}`)).text();
  if (!Buffer.from(received).equals(bytes)) throw new Error(`got ${received} instead of a blob`);
  return performance.now() - began;
}

async function measureLoad(server: ServerProcess, count: number, seconds: () => number): Promise<number[]> {
  const reads: number[] = [];
  while (reads.length < 11) reads.push(await timeRead(server, count));
  const metrics = async () => (await fetch(`${server.url}/metrics`)).text();
  while (!(await metrics()).includes(`\ncairn_store_blobs ${count}\n`)) await sleep(500);
  return [median(reads), seconds(), await residentMib(server)];
}
