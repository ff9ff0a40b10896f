// Random ranges by tree, file name and link beside those by digest, and by digest beside nginx, plain and with TLS.

import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { concurrently, type Effort, type Subject } from '../harness.js';
import { rangeScript, wrkSubject } from '../load.js';
import { spawnNginx } from '../peers/nginx.js';
import { closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, withToken } from '../secured-cairn.js';
import { selfSigned, tlsFlags } from '../self-signed.js';
import { defaultThreads } from '../servers.js';

const [rangeBytes, connections] = [2 ** 16, 32];
const [byDigest, nginxName] = ['by digest', 'nginx, one worker'];
const [ofDigestMin, ofNginxMin] = [0.85, 0.7];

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
        ...namedRows(one, plain),
      ]),
      await section(`by name: ${names}`, `Each has its own content of ${Math.round(many.bytes / 1024)} KiB.`, many, [
        ...besideNginx(many, plain, undefined),
        ...namedRows(many, plain),
      ]),
    ];
    await closeAll(servers);
    const tls = await selfSigned(directory);
    const secure = await spawnCairn(data, [defaultThreads, ...tlsFlags(tls)]);
    servers.push(secure);
    const secureNginx = await spawnNginx(join(directory, 'nginx'), root, tls);
    servers.push(secureNginx);
    sections.push(await section('with TLS', 'Both use TLS 1.3.', one, besideNginx(one, secure, secureNginx)));
    return sections.join('\n');
  } finally {
    await closeAll(servers);
  }
}

function besideNginx({ paths }: Stored, server: ServerProcess, nginx: ServerProcess | undefined): Row[] {
  const own = { name: byDigest, server, paths: paths[byDigest]! };
  if (nginx === undefined) return [own];
  return [
    { name: nginxName, server: nginx, paths: ['/one-0'] },
    { ...own, atLeast: { [nginxName]: ofNginxMin } },
  ];
}

function namedRows({ paths }: Stored, server: ServerProcess): Row[] {
  const named = Object.entries(paths).filter(([name]) => name !== byDigest);
  return named.map(([name, paths]) => ({ name, server, paths, atLeast: { [byDigest]: ofDigestMin } }));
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
    return { bytes, paths: { [byDigest]: blobs, 'in a tree': trees, 'by file name': files, 'by a link': links } };
  } finally {
    client.close();
    fileClient.close();
  }
}
