// The S3 listener beside MinIO, with signed requests: ranges, listings, and the queries of real tools.

import { spawn } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import aws4 from 'aws4';
import { type S3Keys, s3KeysOf } from '../../src/api/auth/s3-keys.js';
import { kib, mib } from '../../src/base/units.js';
import { connect } from '../../src/client/client.js';
import { minioVariables } from '../../test/support/bucket/minio.js';
import { freePorts } from '../../test/support/network/free-ports.js';
import { concurrently, type Effort, measure, type Subject } from '../harness.js';
import { type Http1Client, openConnections } from '../http1-client.js';
import { spawnMinio } from '../peers/minio.js';
import { closeAll, killOnExit, type ServerProcess } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatLimit, formatNumber } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, withToken } from '../secured-cairn.js';

export interface S3Sizes {
  readonly rangesCount: number;
  readonly keysCount: number;
  readonly partsCount: number;
}

/** A place that has the benchmark's folders. */
interface Bucket {
  readonly name: string;
  readonly server: ServerProcess;
  readonly url: string;
  readonly keys: S3Keys;
  /** `BUCKET/KEY` of a folder, without a final slash. */
  pathOf(folder: string): string;
}

const [objectBytes, rangeBytes, connectionsCount, partRows] = [64 * mib, 64 * kib, 16, 20_000];
const queries = fileURLToPath(new URL('../../../bench/clients/parquet_queries.py', import.meta.url));

export async function s3Reads(directory: string, sizes: S3Sizes, effort: Effort): Promise<string> {
  const title = '## S3: ranges, listings and queries\n\n';
  const minio = await spawnMinio();
  if (minio === undefined) return `${title}${describeMissing('minio')}\n`;
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const cairn = await spawnSecuredCairn(join(directory, 'data'), ['--listen', `s3=${address}`]);
  const tools = await startTools();
  try {
    const { MINIO_ROOT_USER: accessKeyId = '', MINIO_ROOT_PASSWORD: secretAccessKey = '' } = minioVariables('');
    const ours = { server: cairn, url: `http://${address}`, keys: s3KeysOf(cairn.token) };
    const keys = { accessKeyId, secretAccessKey };
    const buckets: Bucket[] = [
      { name: 'files', pathOf: (folder) => `files/${folder}`, ...ours },
      { name: 'trees', pathOf: (folder) => `trees/${folder}@1`, ...ours },
      { name: 'MinIO', pathOf: (folder) => `cairn/${folder}`, server: minio, url: minio.url, keys },
    ];
    const source = join(directory, 'source');
    await writeFolders(source, sizes);
    await tools?.call('write', join(source, 'table'), sizes.partsCount, partRows);
    for (const folder of await readdir(source)) await store(join(source, folder), folder, cairn, buckets[2]!);

    const rangeSubjects = [
      ...buckets.map((bucket) =>
        ranges(bucket, sizes, (range) => signed(bucket, 'GET', `${bucket.pathOf('large')}/object`, { range })),
      ),
      ranges(cairn, sizes, (range) =>
        encoded('GET', '/files/large/object', { host: address, range, ...cairn.headers }),
      ),
    ];
    const range = (await measure({ subjects: rangeSubjects }, effort)).map(({ microseconds }) => microseconds);
    const listed = await measure({ subjects: buckets.map((bucket) => listing(bucket, sizes)) }, effort);
    const rows = [
      row('µs of CPU time for a range of 64 KiB', range, 0.3),
      row(
        `ms of CPU time to list ${formatNumber(sizes.keysCount)} keys`,
        listed.map(({ microseconds }) => microseconds / 1000),
        0.4,
      ),
    ];
    for (const tool of tools ? ['DuckDB', 'Polars'] : []) {
      const sums = new Set<string>();
      const subjects = buckets.map(({ name, url, keys: own, pathOf }) => ({
        name,
        async run() {
          sums.add(await tools!.call(tool, url, own.accessKeyId, own.secretAccessKey, `s3://${pathOf('table')}`));
          return 1;
        },
      }));
      const times = (await measure({ subjects }, effort)).map(({ median }) => 1000 / median);
      if (sums.size !== 1) throw new Error(`${tool} has different results: ${[...sums]}`);
      rows.push(row(`ms for a query of ${tool} over ${sizes.partsCount} Parquet files`, times, 0.7));
    }
    const beside = range[0]! / range[3]!;
    return `${title}Cairn runs ${withToken}. Every request has its own signature, which covers its range. ${connectionsCount} connections read the ranges from an object of ${objectBytes / mib} MiB. A listing is flat, with 1,000 keys in a page. A query sums one of nine columns, with a new connection of DuckDB.

| | \`files\` | \`trees\` | MinIO | ratio of the slower bucket | budget |
|---|---:|---:|---:|---:|---|
${rows.join('\n')}

The same range from \`/files\` with a bearer token takes ${formatNumber(range[3]!)} µs. The bucket \`files\` takes ${formatNumber(beside)} times that (budget: ${formatLimit(beside, 1.3)}).
${tools ? '' : '\nOmitted: the queries need a `python3` with `duckdb`, `duckdb-extension-httpfs` and `polars`.\n'}`;
  } finally {
    tools?.close();
    await closeAll([cairn, minio]);
  }
}

function row(label: string, [files = 0, trees = 0, minio = 0]: readonly number[], ratioMax: number): string {
  const ratio = Math.max(files, trees) / minio;
  return `| ${label} | ${[files, trees, minio, ratio].map(formatNumber).join(' | ')} | ${formatLimit(ratio, ratioMax)} |`;
}

async function writeFolders(source: string, { keysCount }: S3Sizes): Promise<void> {
  await mkdir(join(source, 'large'), { recursive: true });
  await writeFile(join(source, 'large/object'), randomBytes(objectBytes));
  await concurrently(16, keysCount, async (index) => {
    const folder = join(source, `many/day=${index % 100}`);
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, `part-${index}.parquet`), `${index}`);
  });
}

/** Stores a directory as a tree, as files and in MinIO. */
async function store(directory: string, folder: string, cairn: SecuredCairn, minio: Bucket): Promise<void> {
  const client = connect(cairn.url, { token: cairn.token });
  await client.sync(directory, { name: folder });
  await (await client.files()).openTree(folder, `${folder}/`);
  client.close();
  const entries = await readdir(directory, { recursive: true, withFileTypes: true });
  const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  const connections = await openConnections(minio.url, connectionsCount);
  await concurrently(connectionsCount, paths.length, async (index) => {
    const body = await readFile(paths[index]!);
    const headers = { 'content-length': `${body.length}`, 'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD' };
    const target = minio.pathOf(folder) + paths[index]!.slice(directory.length).replaceAll('=', '%3D');
    await connections.send(Buffer.concat([signed(minio, 'PUT', target, headers), body]));
  });
  connections.close();
}

function signed({ url, keys }: Bucket, method: string, target: string, given: Record<string, string> = {}): Buffer {
  const request = { host: new URL(url).host, method, path: `/${target}`, headers: given, region: 'us-east-1' };
  const options = { service: 's3', extraHeadersToInclude: { range: true }, ...request };
  return encoded(method, request.path, aws4.sign(options, keys).headers as Record<string, string>);
}

function encoded(method: string, path: string, headers: Readonly<Record<string, string>>): Buffer {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return Buffer.from(`${method} ${path} HTTP/1.1\r\n${lines.join('')}\r\n`);
}

function ranges(
  place: Bucket | SecuredCairn,
  { rangesCount }: S3Sizes,
  requestFor: (range: string) => Buffer,
): Subject {
  let requests: Buffer[];
  let connections: Http1Client;
  return {
    name: place.url,
    server: 'server' in place ? place.server : place,
    async prepare() {
      const starts = Array.from({ length: rangesCount }, () => randomInt(objectBytes - rangeBytes));
      requests = starts.map((start) => requestFor(`bytes=${start}-${start + rangeBytes - 1}`));
      connections = await openConnections(place.url, connectionsCount);
    },
    async run() {
      await concurrently(connectionsCount, rangesCount, async (index) => {
        const { length } = await connections.send(requests[index]!);
        if (length !== rangeBytes) throw new Error(`a range has ${length} bytes`);
      });
      connections.close();
      return rangesCount;
    },
  };
}

function listing(bucket: Bucket, { keysCount }: S3Sizes): Subject {
  const [name, prefix] = bucket.pathOf('many').split('/');
  return {
    name: bucket.name,
    server: bucket.server,
    async run() {
      let count = 0;
      for (let token: string | undefined = ''; token !== undefined;) {
        const query = new URLSearchParams({ 'list-type': '2', 'encoding-type': 'url', prefix: `${prefix}/` });
        if (token !== '') query.set('continuation-token', token);
        const request = {
          service: 's3',
          region: 'us-east-1',
          host: new URL(bucket.url).host,
          path: `/${name}?${query}`,
        };
        const headers = aws4.sign(request, bucket.keys).headers as Record<string, string>;
        const page: string = await (await fetch(bucket.url + request.path, { headers })).text();
        count += Number(/<KeyCount>(\d+)/.exec(page)?.[1]);
        token = /<NextContinuationToken>([^<]+)/.exec(page)?.[1];
      }
      if (count !== keysCount) throw new Error(`${bucket.name} lists ${count} of ${keysCount} keys`);
      return 1;
    },
  };
}

/** Undefined if Python lacks the tools. */
async function startTools() {
  const child = spawn('python3', [queries], { stdio: ['pipe', 'pipe', 'pipe'] });
  let said = '';
  child.on('error', () => {}).stderr.on('data', (text) => (said += text));
  killOnExit(child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).done) return undefined;
  return {
    async call(...request: readonly (string | number)[]): Promise<string> {
      child.stdin.write(`${JSON.stringify(request)}\n`);
      const { done, value } = await lines.next();
      if (done) throw new Error(`${request[0]} has failed: ${said}`);
      return value;
    },
    close: () => child.stdin.end(),
  };
}
