// The jobs of a server that conclude something from a scan of the metadata, and a store that is large enough for them to read
// several pages. The result of a job has no ids or times, so it is the same on every server that `fillStore` has filled.

import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from '../../src/client/connect.js';
import { password } from '../support/access/accounts.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';

const [filesCount, treesCount, batchCount] = [1200, 5, 400];

export class FailedCommand extends Error {}

export interface ScanJob {
  readonly name: string;
  /** For the server. */
  readonly flags?: readonly string[];
  /** Throws `FailedCommand`. A second run has the result of the first. */
  run(server: string, directory: string): Promise<string>;
}

async function cairn(server: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCairn([...args, '--user', 'root'], {
    server,
    env: { CAIRN_PASSWORD: password },
  });
  if (code !== 0) throw new FailedCommand(`cairn ${args.join(' ')}: ${stderr}`);
  return stdout;
}

async function addAdmin(server: string): Promise<void> {
  await runCairn(['user', 'add', 'root', '--role', 'admin'], { server, input: `${password}\n` });
}

/** Gives each file two versions, and leaves no garbage. */
export async function fillStore(server: string, directory: string): Promise<void> {
  const client = connect(server);
  const files = await client.files();
  for (const version of [1, 2]) {
    for (let first = 0; first < filesCount; first += batchCount) {
      const numbers = Array.from({ length: batchCount }, (_, at) => first + at);
      await files.uploadBatch(numbers.map((at) => ({ name: `docs/${at}`, content: Buffer.from(`${at}.${version}`) })));
    }
  }
  client.close();
  await addAdmin(server);
  await mkdir(join(directory, 'tree'), { recursive: true });
  for (let at = 0; at < treesCount; at++) {
    for (const version of [1, 2]) {
      await writeFile(join(directory, 'tree/file'), `tree ${at}.${version}`.repeat(version));
      await cairn(server, 'sync', join(directory, 'tree'), '--name', `docs/tree-${at}`);
    }
    await cairn(server, 'pin', 'add', `pin-${at}`, `docs/tree-${at}@1`);
  }
}

const withoutIds = (text: string) => text.replace(/f_[0-9a-f]{16}|\d{4}-\d\d-\d\dT[\d:]+Z/g, '');
const sortedLines = (text: string) => text.split('\n').sort().join('\n');

async function names(server: string): Promise<string> {
  const commands = [['file', 'ls'], ['trees'], ['trees', 'ls', 'docs/tree-3'], ['pin', 'ls']];
  let text = '';
  for (const args of commands) text += await cairn(server, ...args);
  return withoutIds(text);
}

async function exportedKeys(server: string): Promise<string> {
  const lines = (await cairn(server, 'meta', 'export')).match(/^\{"key":"(file\/(id|name|version)|tree|pin)[^"]*/gm);
  return sortedLines(withoutIds(lines!.join('\n')));
}

const contents = async (server: string) => (await exportedKeys(server)) + (await cairn(server, 'ls'));

/** Returns the contents of a new server after `fill`. */
async function copied(directory: string, fill: (url: string, own: string) => Promise<unknown>): Promise<string> {
  const own = await mkdtemp(join(directory, 'copy-'));
  const copy = await startCairnServer(['--data', join(own, 'data'), '--durability', 'memory']);
  try {
    await fill(copy.url, own);
    await addAdmin(copy.url);
    return await contents(copy.url);
  } finally {
    await copy.stop();
    await rm(own, { recursive: true });
  }
}

/** In this order, the changes of one job do not show in the result of a later one. */
export const scanJobs: readonly ScanJob[] = [
  { name: 'listings', run: names },
  { name: 'export', run: exportedKeys },
  {
    name: 'GC',
    run: (server) => cairn(server, 'gc').then(() => cairn(server, 'ls')),
  },
  {
    name: 'backups',
    run: (server, directory) =>
      copied(directory, async (url, own) => {
        await cairn(server, 'backup', join(own, 'repository'));
        const restored = await runCairn(['restore', join(own, 'repository'), '--without-accounts'], { server: url });
        if (restored.code !== 0) throw new Error(`a backup that has succeeded does not restore: ${restored.stderr}`);
      }),
  },
  {
    name: 'quotas',
    async run(server) {
      await cairn(server, 'namespace', 'set', 'docs', '--quota', '1GiB');
      return (await cairn(server, 'namespace', 'ls', '--json')) + sortedLines(await cairn(server, 'du', '--json'));
    },
  },
  {
    name: 'keep rules',
    async run(server) {
      await cairn(server, 'namespace', 'set', 'docs', '--keep-last', '2', '--yes');
      const doomed = await cairn(server, 'file', 'prune', '-r', 'docs', '--keep-last', '1', '--dry-run');
      return withoutIds(doomed) + (await exportedKeys(server));
    },
  },
  {
    name: 'move',
    run: (server, directory) =>
      copied(directory, async (url) => {
        await cairn(server, 'move', url, '--without-accounts');
        await cairn(server, 'cluster', 'maintenance', 'node-1', 'off');
      }),
  },
  {
    name: 'eviction',
    flags: ['--max-size', '4MiB', '--when-full', 'evict'],
    async run(server, directory) {
      // Together they overfill the cache. Each is small, since a cache decides from a random sample whether it takes a large blob.
      const fillers = Array.from({ length: 40 }, (_, at) => join(directory, `filler-${at}`));
      for (const filler of fillers) await writeFile(filler, randomBytes(120_000));
      await cairn(server, 'put', ...fillers);
      // The blobs of the names are small.
      return (await cairn(server, 'ls')).replace(/^.* \d{6,}\n/gm, '');
    },
  },
];
