// Random ranges of large content by each of its URLs, new and cold, beside nginx and MinIO.

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { buildOutput } from '../build-outputs.js';
import type { Effort, Subject } from '../harness.js';
import { curl, rangeScript, wrkSubject } from '../load.js';
import { dropFromPageCache } from '../page-cache.js';
import { type MinioPeer, spawnMinio } from '../peers/minio.js';
import { spawnNginx } from '../peers/nginx.js';
import { cairn, closeAll, type ServerProcess } from '../processes.js';
import { missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, withToken } from '../secured-cairn.js';

const run = promisify(execFile);
const [rangeBytes, pieceBytes] = [2 ** 16, 2 ** 17];
const connections = 64;
const [newBlob, minioName, nginxName] = ['new blob', 'MinIO', 'nginx, one worker'];

export interface RangesSize {
  readonly mebibytes: number;
  readonly seconds: number;
}

interface Setup extends RangesSize {
  readonly directory: string;
  readonly server: SecuredCairn;
  readonly minio: MinioPeer | undefined;
  readonly effort: Effort;
}

/** A URL of the content. */
interface Row extends Pick<Subject, 'name' | 'atLeast'> {
  readonly server: ServerProcess & Partial<Pick<SecuredCairn, 'headers'>>;
  readonly url: string;
}

export async function ranges(directory: string, size: RangesSize, effort: Effort): Promise<string> {
  const server = await spawnSecuredCairn(join(directory, 'served'), [], 'read,write,admin');
  const minio = await spawnMinio();
  try {
    await mkdir(join(directory, 'tree'));
    const setup = { ...size, directory, server, minio, effort };
    // Compression takes long, and a quarter of the size already exceeds all caches of the server.
    const quarter = { ...setup, mebibytes: size.mebibytes / 4 };
    return [...(await incompressible(setup)), await compressible(quarter)].join('\n');
  } finally {
    await closeAll([server, minio]);
  }
}

async function incompressible(setup: Setup): Promise<string[]> {
  const { directory, server, minio } = setup;
  const whole = await store(setup, 'random', randomBytes, ['tree', 'MinIO']);
  const chunked = await store(setup, 'random', randomBytes, ['file']);
  await command(setup, 'gc');
  const fresh = await store(setup, 'new', randomBytes, []);
  const path = await command(setup, 'path', basename(fresh));
  const nginx = await spawnNginx(join(directory, 'nginx'), dirname(path));
  try {
    const atLeast = { [newBlob]: 0.7, ...(minio && { [minioName]: 2 }) };
    const cold = await coldRows(setup, 'random', whole, atLeast);
    const peers = [
      ...minioRows(setup, 'random'),
      ...(nginx ? [{ name: nginxName, server: nginx, url: `${nginx.url}/${basename(path)}` }] : []),
    ];
    const rows = [
      ...peers,
      { name: newBlob, server, url: fresh, ...(nginx && { atLeast: { [nginxName]: 0.8 } }) },
      ...cold,
      { name: 'cold blob that shares its chunks', server, url: chunked, atLeast },
    ];
    const about = `The client is wrk. Cairn runs ${withToken}, and MinIO checks a presigned URL. Both verify checksums; nginx does not. Cold means after \`cairn gc\`. A file is always stored as chunks. All requests of a row have the same name, so they share its lookups.`;
    const folders = [directory, ...(minio ? [minio.directory] : [])];
    const evict = () => dropFromPageCache(...folders);
    return [
      await section(setup, 'incompressible data', about, rows),
      await section(
        { ...setup, seconds: Math.min(setup.seconds, 1) },
        'data that is not in the page cache',
        'The files are evicted from the page cache before each run of one second. The host of a virtual disk may still cache them.',
        [...peers, { name: 'cold blob', server, url: whole }],
        evict,
      ),
    ];
  } finally {
    await nginx?.close();
  }
}

async function compressible(setup: Setup): Promise<string> {
  const url = await store(setup, 'program', (bytes) => buildOutput(bytes).data, ['tree', 'file', 'MinIO']);
  await command(setup, 'gc');
  const rows = await coldRows(setup, 'program', url, setup.minio ? { [minioName]: 1.5 } : {});
  const about = 'Pieces of an executable. Cairn stores them as compressed chunks, and MinIO as they are.';
  return section(setup, 'compressible data', about, [...minioRows(setup, 'program'), ...rows]);
}

/** Stores new content as a blob, and under `name` in the given places. Returns the blob's URL. */
async function store(
  setup: Setup,
  name: string,
  piece: (bytes: number) => Uint8Array,
  places: readonly ('tree' | 'file' | 'MinIO')[],
): Promise<string> {
  const { directory, mebibytes, server, minio } = setup;
  const path = join(directory, 'tree', name);
  function* pieces() {
    for (let at = 0; at < mebibytes * 2 ** 20; at += pieceBytes) yield piece(pieceBytes);
  }
  await writeFile(path, pieces());
  if (places.includes('file')) await command(setup, 'file', 'put', '--no-delta', path);
  const [hash] = /[0-9a-f]{64}/.exec(await command(setup, 'put', '--no-delta', path))!;
  if (places.includes('tree')) await command(setup, 'sync', dirname(path), '--name', name);
  if (places.includes('MinIO') && minio) await curl(minio.urlFor('PUT', name), path);
  await rm(path);
  return `${server.url}/blobs/${hash}`;
}

async function command({ server, directory }: Setup, ...args: string[]): Promise<string> {
  const env = {
    ...process.env,
    CAIRN_SERVER: server.url,
    CAIRN_TOKEN: server.token,
    CAIRN_COMPRESSION: 'never',
    XDG_CACHE_HOME: directory,
  };
  return (await run(process.execPath, [cairn, ...args], { env })).stdout.trim();
}

async function coldRows(setup: Setup, name: string, blob: string, atLeast: Record<string, number>): Promise<Row[]> {
  const { server } = setup;
  const urls = {
    'cold blob': blob,
    'in a named tree': `${server.url}/trees/@${name}/${name}`,
    'by a link': await command(setup, 'link', `blake3:${basename(blob)}`),
    'file by name': `${server.url}/files/${name}`,
  };
  return Object.entries(urls).map(([name, url]) => ({ name, server, url, atLeast }));
}

function minioRows({ minio }: Setup, name: string): Row[] {
  return minio ? [{ name: minioName, server: minio, url: minio.urlFor('GET', name) }] : [];
}

/** Without `prepare`, a download of each row's content fills the page cache first. */
async function section(
  { directory, mebibytes, seconds, effort }: Setup,
  kind: string,
  about: string,
  rows: readonly Row[],
  prepare?: () => Promise<void>,
): Promise<string> {
  const script = join(directory, 'ranges.lua');
  await writeFile(script, rangeScript(mebibytes * 2 ** 20, rangeBytes));
  const missing = missingPrograms(['wrk', 'nginx', 'minio']);
  for (const { url, server } of prepare ? [] : rows) {
    const credentials = Object.entries(server.headers ?? {}).map((header) => header.join(': '));
    await curl(url, undefined, credentials);
  }
  const subjects = (missing.includes('wrk') ? [] : rows).map((row) => ({
    ...row,
    ...wrkSubject(row.name, { url: row.url, connections, seconds, script, headers: row.server.headers }),
    ...(prepare && { prepare }),
  }));
  const title = `Ranges of 64 KiB in ${mebibytes.toLocaleString('en-US')} MiB of ${kind}, ${connections} connections`;
  return compare(
    { title, about, unit: 'responses', baselineCount: 1, missing, subjects, close: async () => {} },
    effort,
  );
}
