// Cold reads from a bucket with the latency of a cloud's object store, compared with rclone reading the same object.

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../test/support/network/free-ports.js';
import { seaweedPortsCount, seaweedServer, seaweedVariables } from '../../tools/processes/engine-processes.js';
import { type BigBlob, makeBigBlob, writeDurably } from '../big-blob.js';
import type { Effort, Subject } from '../harness.js';
import { type LatencyProxy, startLatencyProxy } from '../latency-proxy.js';
import { curl, curlForm } from '../load.js';
import { type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing, findProgram, missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { defaultThreads } from '../servers.js';

const latencyMilliseconds = 30;
const rangeBytes = 64 * 1024;
const titles = ['Bucket: cold read', 'Bucket: requests for a cold range of 64 KiB'] as const;
const about = `A proxy in this process adds ${latencyMilliseconds} ms to each request to SeaweedFS. The server has its default workers. Its read cache holds a quarter of the blob, and the blob and the file take turns, so each read is cold and also writes to the cache. rclone has its default settings, and its time includes its startup; \`copy\` writes a file, and the others discard the bytes. rclone's CPU time includes the proxy's.`;

export async function bucketReads(directory: string, mebibytes: number, effort: Effort): Promise<string> {
  const [missing] = missingPrograms(['weed', 'curl']);
  if (missing !== undefined) return titles.map((title) => `## ${title}\n\n${describeMissing(missing)}\n`).join('\n');
  const bucket = await seaweedServer(findProgram('weed')!, join(directory, 'weed'), await freePorts(seaweedPortsCount));
  const proxy = await startLatencyProxy(bucket.url, latencyMilliseconds);
  const flags = [
    defaultThreads,
    '--store=s3://cairn/cold',
    `--cache-size=${mebibytes / 4}MiB`,
    '--no-compression-at-rest',
    '--no-chunk-sharing',
  ];
  const withServer = async (bucketUrl: string, work: (server: ServerProcess) => Promise<string>) => {
    const server = await spawnCairn(join(directory, 'cairn'), flags, { env: seaweedVariables(bucketUrl) });
    return work(server).finally(() => server.close());
  };
  try {
    await bucket.start();
    const [blob, file] = [makeBigBlob(mebibytes), join(directory, 'upload')];
    await writeDurably(file, blob.pieces);
    const fileId = await withServer(bucket.url, async ({ url }) => {
      await curl(url + blob.path, file);
      // The blob repeats its bytes, so its chunks would be deduplicated.
      await writeDurably(
        file,
        blob.pieces.map(({ length }) => randomBytes(length)),
      );
      return curlForm(`${url}/api/v1/files`, file);
    });
    return await withServer(proxy.url, async (server) => {
      const ranges = await countRangeRequests(server, proxy, blob);
      const get = (name: string, path: string): Subject => ({
        name,
        server,
        async run() {
          const received = await curl(server.url + path);
          if (received !== blob.size) throw new Error(`${name}: got ${received} bytes of ${blob.size}`);
          return mebibytes;
        },
      });
      const baselines = rcloneReads(directory, proxy, mebibytes);
      const subjects = [
        ...baselines,
        { ...get('GET of a blob', blob.path), ...(baselines.length > 0 && { budget: 0.8 }) },
        { ...get('GET of a file', `/api/v1/files/${fileId}`), ...(baselines.length > 0 && { budget: 0.8 }) },
      ];
      const reads = await compare(
        {
          title: `${titles[0]} of ${mebibytes} MiB`,
          about,
          unit: 'MiB',
          subjects,
          baselineCount: Math.max(1, baselines.length),
          baseline: 'fastest',
          missing: missingPrograms(['rclone']),
          close: async () => {},
        },
        effort,
      );
      return `${reads}\n${ranges}`;
    });
  } finally {
    await proxy.close();
    await bucket.kill();
  }
}

/** The server must not have read the blob yet. */
async function countRangeRequests({ url }: ServerProcess, proxy: LatencyProxy, blob: BigBlob): Promise<string> {
  const row = async (name: string, start: number) => {
    const before = proxy.gets.length;
    await curl(url + blob.path, undefined, [`range: bytes=${start}-${start + rangeBytes - 1}`]);
    const count = (folder: string) => proxy.gets.slice(before).filter((path) => path.includes(folder)).length;
    return `| ${name} | ${count('/large/')} | ${count('/log/')} |`;
  };
  return [
    `## ${titles[1]}`,
    '',
    "The target is one request. The blob's record has its checksums and the name of its object.",
    '',
    '| | for the bytes | for the record |',
    '|---|---:|---:|',
    await row("the server's first read of the blob", blob.size / 4 + 1000),
    await row('another range of it', blob.size / 2 + 1000),
    '',
  ].join('\n');
}

/** Reads the large object that the server has fetched through the proxy. Empty without rclone. */
function rcloneReads(directory: string, proxy: LatencyProxy, mebibytes: number): Subject[] {
  const program = findProgram('rclone');
  if (program === undefined) return [];
  const object = `:s3:${proxy.gets.find((path) => path.includes('/large/'))!.slice(1)}`;
  const variables = seaweedVariables(proxy.url);
  const env = {
    AWS_EC2_METADATA_DISABLED: 'true',
    HOME: directory,
    RCLONE_S3_PROVIDER: 'SeaweedFS',
    RCLONE_S3_ENDPOINT: proxy.url,
    RCLONE_S3_ACCESS_KEY_ID: variables.AWS_ACCESS_KEY_ID,
    RCLONE_S3_SECRET_ACCESS_KEY: variables.AWS_SECRET_ACCESS_KEY,
  };
  const copies = join(directory, 'copies');
  return [
    ['cat', object],
    ['copy', object, copies],
  ].map((args) => ({
    name: `rclone ${args[0]}`,
    prepare: () => rm(copies, { recursive: true, force: true }),
    async run() {
      const [code] = await once(
        spawn(program, ['--quiet', ...args], { env, stdio: ['ignore', 'ignore', 'inherit'] }),
        'exit',
      );
      if (code !== 0) throw new Error(`rclone ${args[0]} exited with ${code}`);
      return mebibytes;
    },
  }));
}
