// Compares the TypeScript, Go and Python clients with curl, on a large file through the file API. The client processes
// are started in advance, so that only the transfer is timed.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { makeBigBlob, writeDurably } from '../big-blob.js';
import type { Effort, Scenario, Subject } from '../harness.js';
import { curl, curlForm } from '../load.js';
import { killOnExit } from '../processes.js';
import { findProgram } from '../programs.js';
import { compare } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, withToken } from '../secured-cairn.js';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const budget = 0.8;

interface FileClient {
  readonly name: string;
  /** `up PATH` returns a file id, `down ID` a byte count. */
  ask(line: string): Promise<string>;
  close(): void;
}

export async function fileClients(directory: string, mebibytes: number, effort: Effort): Promise<string> {
  const size = mebibytes * 2 ** 20;
  const title = (verb: string) => `Files: ${mebibytes.toLocaleString('en-US')} MiB ${verb} over the file API`;
  if (findProgram('curl') === undefined) {
    const nothing = { unit: 'MiB', baselineCount: 0, subjects: [], missing: ['curl'], close: async () => {} } as const;
    const sections = ['down', 'up'].map((verb) => compare({ ...nothing, title: title(verb) }, effort));
    return (await Promise.all(sections)).join('\n');
  }
  const cairn = await spawnSecuredCairn(join(directory, 'cairn'));
  const credentials = `authorization: Bearer ${cairn.token}`;
  const started = [await startOwn(cairn), await startGo(directory, cairn), await startPython(cairn)];
  const clients = started.filter((client) => client !== undefined);
  const file = join(directory, 'file');
  /** Writes new contents, so that the upload is not deduplicated. */
  const prepare = () => writeDurably(file, makeBigBlob(mebibytes).pieces);
  const files = `${cairn.url}/api/v1/files`;
  await prepare();
  const id = await curlForm(files, file, [credentials]);

  const get = (name: string, received: () => Promise<number>): Subject => ({
    name,
    server: cairn,
    async run() {
      if ((await received()) !== size) throw new Error(`${name}: did not receive all ${size} bytes`);
      return mebibytes;
    },
  });
  const put = (name: string, send: () => Promise<string>): Subject => ({
    name,
    server: cairn,
    prepare,
    async run() {
      if (!(await send()).startsWith('f_')) throw new Error(`${name}: the file was not stored`);
      return mebibytes;
    },
  });
  const about = `The server runs ${withToken}. The Go client needs Go, and the Python client its dependencies; without them, a client has no row.`;
  const common = { about, unit: 'MiB', baselineCount: 1, close: async () => {} };
  const down: Scenario = {
    ...common,
    title: title('down'),
    subjects: [
      get('curl', () => curl(`${files}/${id}`, undefined, [credentials])),
      ...clients.map(({ name, ask }) => ({ ...get(name, async () => Number(await ask(`down ${id}`))), budget })),
    ],
  };
  const up: Scenario = {
    ...common,
    title: title('up'),
    subjects: [
      put('curl, a form', () => curlForm(files, file, [credentials])),
      ...clients.map(({ name, ask }) => ({ ...put(name, () => ask(`up ${file}`)), budget })),
      // Only this client compares the content with the latest version, in order to send a delta.
      { ...put('TypeScript, over an unrelated version', () => clients[0]!.ask(`replace ${file}`)), budget: 0.75 },
    ],
  };
  try {
    // A download takes under a second and is sensitive to noise, so it gets more runs.
    const often = { ...effort, runs: 3 * effort.runs };
    return `${await compare(down, often)}\n${await compare(up, effort)}`;
  } finally {
    for (const client of clients) client.close();
    await cairn.close();
  }
}

function startOwn(server: SecuredCairn): Promise<FileClient | undefined> {
  const program = fileURLToPath(new URL('../clients/file-client.js', import.meta.url));
  return start('TypeScript', process.execPath, [program], server);
}

async function startGo(directory: string, server: SecuredCairn): Promise<FileClient | undefined> {
  const go = findProgram('go');
  if (go === undefined) return undefined;
  const program = join(directory, 'file-client');
  await promisify(execFile)(go, ['build', '-C', join(root, 'bench/clients'), '-o', program, '.']);
  return start('Go', program, [], server);
}

function startPython(server: SecuredCairn): Promise<FileClient | undefined> {
  return start('Python', 'python3', [join(root, 'bench/clients/file_client.py')], server);
}

/** Returns undefined if the program is missing, or exits with success before it is ready. Throws if it fails. */
async function start(
  name: string,
  program: string,
  args: readonly string[],
  { url, token }: SecuredCairn,
): Promise<FileClient | undefined> {
  const env = {
    ...process.env,
    CAIRN_TOKEN: token,
    PYTHONPATH: join(root, 'sdk/python/src'),
    PYTHONDONTWRITEBYTECODE: '1',
  };
  const child = spawn(program, [...args, url], { env, stdio: ['pipe', 'pipe', 'inherit'] });
  if (child.pid === undefined) {
    await once(child, 'error');
    return undefined;
  }
  killOnExit(child);
  const exit = once(child, 'exit');
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  if ((await lines.next()).value !== 'ready') {
    const [code] = await exit;
    if (code !== 0) throw new Error(`the ${name} client failed to start`);
    return undefined;
  }
  return {
    name,
    async ask(line) {
      child.stdin.write(`${line}\n`);
      return String((await lines.next()).value);
    },
    close: () => child.stdin.end(),
  };
}
