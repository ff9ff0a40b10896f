// Compares the `cairn` command with curl on one large file, and a small `cairn get` with a Node that does nothing. Each
// run starts a new process, as a script would.

import { execFile } from 'node:child_process';
import { createCipheriv, randomBytes } from 'node:crypto';
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { writeDurably } from '../big-blob.js';
import type { Effort, Scenario, Subject } from '../harness.js';
import { cairn } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { spawnSecuredCairn, withToken } from '../secured-cairn.js';

/** Runs a program with the server's address and token in its environment, and returns its output. */
type Run = (program: string, ...args: string[]) => Promise<string>;

/** The least that a client can do: load `node:http2`, and make one request. */
const oneRequest = `const session = require('node:http2').connect(process.env.CAIRN_SERVER);
session.request({ ':path': '/healthz' }).on('end', () => process.exit()).resume();
`;

export async function command(directory: string, mebibytes: number, starts: number, effort: Effort): Promise<string> {
  const server = await spawnSecuredCairn(join(directory, 'cairn'));
  const env = {
    ...process.env,
    CAIRN_SERVER: server.url,
    CAIRN_TOKEN: server.token,
    XDG_CACHE_HOME: join(directory, 'cache'),
  };
  const run: Run = async (program, ...args) => (await promisify(execFile)(program, args, { env })).stdout;
  try {
    const sections: string[] = [];
    for (const scenario of [await smallGet(directory, starts, run), ...transfers(directory, mebibytes, run, server)]) {
      sections.push(await compare(scenario, effort));
    }
    return sections.join('\n');
  } finally {
    await server.close();
  }
}

async function smallGet(directory: string, starts: number, run: Run): Promise<Scenario> {
  const fileOf = (name: string, text: string) =>
    writeFile(join(directory, name), text).then(() => join(directory, name));
  const [digest] = (await run(process.execPath, cairn, 'put', await fileOf('small', 'hello'))).split(' ');
  const subject = (name: string, ...args: string[]): Subject => ({
    name,
    async run() {
      for (let count = 0; count < starts; count++) await run(process.execPath, ...args);
      return starts;
    },
  });
  return {
    title: 'Command: `get` of a small blob',
    about: 'From the start of the process to its end. CPU time is that of the client.',
    unit: 'runs',
    baselineCount: 1,
    subjects: [
      subject('an empty Node', await fileOf('empty.cjs', '')),
      subject('Node, with one request by `node:http2`', await fileOf('request.cjs', oneRequest)),
      { ...subject('`cairn get`', cairn, 'get', digest!), budget: 0.5 },
    ],
    close: async () => {},
  };
}

/** Each download reads what the last upload before it has stored. */
function transfers(
  directory: string,
  mebibytes: number,
  run: Run,
  { url, token }: { readonly url: string; readonly token: string },
): Scenario[] {
  const [source, target] = [join(directory, 'source'), join(directory, 'target')];
  const curl = (...args: string[]) =>
    run(findProgram('curl')!, '-fsS', '-H', `authorization: Bearer ${token}`, ...args);
  const own = (...args: string[]) => run(process.execPath, cairn, ...args);
  let [stored, uploadsCount] = ['', 0];
  const upload = (send: () => Promise<string>) => ({
    async prepare() {
      // A remembered base would make the command look for a delta.
      await rm(join(directory, 'cache'), { recursive: true, force: true });
      await writeDurably(source, randomPieces(mebibytes));
    },
    async run() {
      [stored] = (await send()).split(/\s/) as [string];
      return mebibytes;
    },
  });
  const download = (fetch: () => Promise<string>) => ({
    prepare: () => rm(target, { force: true }),
    async run() {
      await fetch();
      if ((await stat(target)).size !== mebibytes * 2 ** 20) throw new Error('the download is incomplete');
      return mebibytes;
    },
  });
  const scenario = (name: string, kind: typeof upload, ...[theirs, ours]: (() => Promise<string>)[]): Scenario => ({
    title: `Command: \`${name}\` of ${mebibytes} MiB`,
    about: `Random bytes, from or to a local file. The server runs ${withToken}. CPU time is that of the client.`,
    unit: 'MiB',
    baselineCount: 1,
    missing: missingPrograms(['curl']),
    subjects: findProgram('curl')
      ? [
          { name: 'curl', ...kind(theirs!) },
          { name: `\`cairn ${name}\``, budget: 0.75, ...kind(ours!) },
        ]
      : [],
    close: async () => {},
  });
  const newName = () => `file-${++uploadsCount}`;
  return [
    scenario(
      'put',
      upload,
      () => curl('-X', 'POST', '-T', source, `${url}/blobs`),
      () => own('put', source),
    ),
    scenario(
      'get',
      download,
      () => curl('-o', target, `${url}/blobs/${stored.replace('blake3:', '')}`),
      () => own('get', stored, '-o', target),
    ),
    scenario(
      'file put',
      upload,
      () => curl('-F', `file=@${source};filename=${newName()}`, `${url}/api/v1/files`),
      () => own('file', 'put', source, '--name', newName()),
    ),
    scenario(
      'file get',
      download,
      () => curl('-o', target, `${url}/api/v1/files/${stored}`),
      () => own('file', 'get', stored, '-o', target),
    ),
  ];
}

/** No piece repeats, so that a file's chunks are not deduplicated. A cipher is several times faster than `randomBytes`. */
function* randomPieces(mebibytes: number): Generator<Uint8Array> {
  const cipher = createCipheriv('aes-128-ctr', randomBytes(16), Buffer.alloc(16));
  const zeros = Buffer.alloc(2 ** 20);
  for (let count = 0; count < mebibytes; count++) yield cipher.update(zeros);
}
