// Random ranges by tree, file name and link beside those by digest, and beside nginx, plain and with TLS. The requests of
// real readers, and cold ranges, are replayed on the same servers.

import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { concurrently, type Effort, type Subject } from '../harness.js';
import { put, rangeScript, wrk, wrkSubject } from '../load.js';
import { type MinioPeer, spawnMinio, spawnSecureCopy } from '../peers/minio.js';
import { spawnNginx } from '../peers/nginx.js';
import { closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing, missingPrograms, type Program } from '../programs.js';
import {
  coldRanges,
  connections,
  type FileServer,
  fileOf,
  rangeBytes,
  realReaders,
  requestVariants,
} from '../readers/sections.js';
import { slowDiskVariables } from '../readers/slow-disk.js';
import { readers, readTrace } from '../readers/trace.js';
import { compare } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, withToken } from '../secured-cairn.js';
import { selfSigned, tlsFlags } from '../self-signed.js';
import { defaultThreads } from '../servers.js';

const [byDigest, byName, nginxName] = ['by digest', 'by file name', 'nginx, one worker'];
const [ofDigestMin, ofNginxMin] = [0.85, 0.7];
const nameOfNginxMin = { plain: 0.6, tls: 0.9 };

export interface RangesByNameSize {
  /** The size of the one large file, and of the many small ones together. */
  readonly mebibytes: number;
  readonly namesCount: number;
  readonly seconds: number;
}

/** Files of one size, and their paths by each kind of URL. */
interface Stored {
  readonly bytes: number;
  readonly paths: Readonly<Record<string, readonly string[]>>;
}

interface Row extends Pick<Subject, 'name' | 'atLeast'> {
  readonly server: ServerProcess;
  readonly paths: readonly string[];
}

export async function rangesByName(directory: string, size: RangesByNameSize, effort: Effort): Promise<string> {
  const { mebibytes, namesCount, seconds } = size;
  const data = join(directory, 'served');
  const plain = await spawnSecuredCairn(data);
  const servers: (ServerProcess | undefined)[] = [plain];
  const missing = missingPrograms(['wrk', 'nginx']);
  const section = async (title: string, about: string, { bytes }: Stored, rows: readonly Row[]) => {
    const subjects: Subject[] = [];
    for (const row of missing.includes('wrk') ? [] : rows) {
      const script = join(directory, `${subjects.length}.lua`);
      await writeFile(script, rangeScript(bytes, rangeBytes, row.paths));
      const load = { url: row.server.url, connections, seconds, script, headers: plain.headers };
      subjects.push({ ...row, ...wrkSubject(row.name, load) });
    }
    const scenario = { about, unit: 'responses', baselineCount: 1, missing, subjects, close: async () => {} };
    return compare({ title: `Ranges of 64 KiB ${title}, ${connections} connections`, ...scenario }, effort);
  };
  const cairnOf = (server: ServerProcess): FileServer => ({
    name: 'Cairn',
    server,
    file: (name) => ({ urlFor: () => `${server.url}/files/${name}`, headers: plain.headers }),
  });
  try {
    const one = await store(directory, plain, 'one', 1, mebibytes * 2 ** 20);
    const many = await store(directory, plain, 'many', namesCount, Math.floor((mebibytes * 2 ** 20) / namesCount));
    const root = join(directory, 'one');
    const nginx = await spawnNginx(join(directory, 'nginx'), root);
    servers.push(nginx);
    const about = `The client is wrk. Cairn runs ${withToken}. The tree is a named one, and the link is a file's.`;
    const names = `${namesCount.toLocaleString('en-US')} names`;
    const sections = [
      await section('by name: one name', `${about} The content has ${mebibytes} MiB.`, one, [
        ...besideNginx(one, plain, nginx),
        ...namedRows(one, plain, nginx && { [nginxName]: nameOfNginxMin.plain }),
      ]),
      await section(`by name: ${names}`, `Each has its own content of ${Math.round(many.bytes / 1024)} KiB.`, many, [
        ...besideNginx(many, plain, undefined),
        ...namedRows(many, plain),
      ]),
    ];
    const large = { name: 'one-0', bytes: one.bytes };
    sections.push(await requestVariants(cairnOf(plain), large, effort));

    const traces = await Promise.all(readers.map(readTrace));
    const minio = await spawnMinio();
    servers.push(minio);
    for (const [name, bytes] of new Map(traces.map((trace) => [fileOf(trace), trace.fileBytes]))) {
      const content = randomBytes(bytes);
      await writeFile(join(root, name), content, { flush: true });
      await put(`${plain.url}/files/${name}`, content, plain.headers);
      if (minio) await put(minio.urlFor('PUT', name), content);
    }
    if (nginx) sections.push(await realReaders([cairnOf(plain), ...peersOf(nginx, minio)], traces, false, effort));
    else sections.push(omitted('of real readers', ['nginx']));

    const tls = await selfSigned(directory);
    const secureMinio = minio && (await spawnSecureCopy(minio, join(directory, 'minio'), tls));
    await closeAll(servers.splice(0, servers.length, secureMinio));
    const secure = await spawnCairn(data, [defaultThreads, ...tlsFlags(tls)]);
    servers.push(secure);
    const secureNginx = await spawnNginx(join(directory, 'nginx'), root, tls);
    servers.push(secureNginx);
    const atLeast = secureNginx ? { [nginxName]: nameOfNginxMin.tls } : {};
    const named = { name: byName, server: secure, paths: one.paths[byName]!, atLeast };
    sections.push(
      await section('with TLS', 'Both use TLS 1.3.', one, [...besideNginx(one, secure, secureNginx), named]),
    );
    if (secureNginx)
      sections.push(await realReaders([cairnOf(secure), ...peersOf(secureNginx, secureMinio)], traces, true, effort));
    else sections.push(omitted('of real readers, with TLS', ['nginx']));
    await closeAll(servers.splice(0));

    const missingForDisk = missingPrograms(['wrk', 'nginx', 'gcc']);
    if (missingForDisk.length > 0) sections.push(omitted('of 64 KiB from a slow disk', missingForDisk));
    else {
      const env = slowDiskVariables(directory);
      const slow = await spawnCairn(data, [defaultThreads], { env });
      const slowNginx = (await spawnNginx(join(directory, 'nginx'), root, undefined, env))!;
      servers.push(slow, slowNginx);
      // V8 compiles the server while it reads the other files.
      const script = join(directory, 'warm-up.lua');
      await writeFile(script, rangeScript(many.bytes, rangeBytes, many.paths[byName]));
      await wrk({ url: slow.url, connections, seconds, script, headers: plain.headers });
      sections.push(await coldRanges([cairnOf(slow), ...peersOf(slowNginx)], large, [data, root], effort));
    }
    if (minio === undefined) sections.push(`${describeMissing('minio')}\n`);
    return sections.join('\n');
  } finally {
    await closeAll(servers);
  }
}

function omitted(title: string, missing: readonly Program[]): string {
  return `## Ranges ${title}\n\n${missing.map(describeMissing).join('\n\n')}\n`;
}

function peersOf(nginx: ServerProcess, minio?: MinioPeer): FileServer[] {
  const peers: FileServer[] = [
    { name: nginxName, server: nginx, file: (name) => ({ urlFor: () => `${nginx.url}/${name}` }) },
  ];
  if (minio)
    peers.push({ name: 'MinIO', server: minio, file: (name) => ({ urlFor: (method) => minio.urlFor(method, name) }) });
  return peers;
}

function besideNginx({ paths }: Stored, server: ServerProcess, nginx: ServerProcess | undefined): Row[] {
  const own = { name: byDigest, server, paths: paths[byDigest]! };
  if (nginx === undefined) return [own];
  return [
    { name: nginxName, server: nginx, paths: ['/one-0'] },
    { ...own, atLeast: { [nginxName]: ofNginxMin } },
  ];
}

function namedRows({ paths }: Stored, server: ServerProcess, nameAtLeast?: Row['atLeast']): Row[] {
  const named = Object.entries(paths).filter(([name]) => name !== byDigest);
  return named.map(([name, paths]) => ({
    name,
    server,
    paths,
    atLeast: { [byDigest]: ofDigestMin, ...(name === byName && nameAtLeast) },
  }));
}

/** Stores random content as a named tree, whose files are blobs, and as files with links. */
async function store(
  directory: string,
  server: SecuredCairn,
  tree: string,
  count: number,
  bytes: number,
): Promise<Stored> {
  const folder = join(directory, tree);
  await mkdir(folder);
  const client = connect(server.url, { token: server.token });
  const fileClient = new FileClient({ addresses: [server.url], token: server.token });
  try {
    const access = await client.access();
    const [blobs, trees, files, links]: [string[], string[], string[], string[]] = [[], [], [], []];
    await concurrently(4, count, async (index) => {
      const [content, name] = [randomBytes(bytes), `${tree}-${index}`];
      await writeFile(join(folder, name), content);
      await fileClient.upload(name, content);
      blobs.push(`/blobs/${hashHex(digestBlob(content).hash)}`);
      trees.push(`/trees/@${tree}/${name}`);
      files.push(`/files/${name}`);
      links.push(new URL((await access.createLink({ file: name }, 3600)).url).pathname);
    });
    await client.sync(folder, { name: tree, cache: false });
    return { bytes, paths: { [byDigest]: blobs, 'in a tree': trees, [byName]: files, 'by a link': links } };
  } finally {
    client.close();
    fileClient.close();
  }
}
