// Follows docs/operating/erase.md, and then searches the data directories for the bytes.

import { randomBytes } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { eraseFlags, expectAllKindsErased } from '../collect/erase-kinds.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { testDirectory } from '../support/servers/tiers.js';

const procedure = /^```\n([^`]*)\n```$/m.exec(readProjectFile('docs/operating/erase.md'))![1]!.split('\n');
const [deletes, erase] = [procedure.slice(0, -1), procedure.at(-1)!];

async function cairn(server: string, line: string, input?: Buffer) {
  const result = await runCairn(line.split(' ').slice(1), { server, input });
  expect(result.code, result.stderr).toBe(0);
  return result;
}

/** The content is random, so that compression cannot hide it from the search. */
async function storeSecrets(server: string, directory: string, blobBytes = 200) {
  const [file, blob, kept] = [randomBytes(3000), randomBytes(blobBytes), randomBytes(2 ** 20)];
  await cairn(server, 'cairn file put - --name kept', kept);
  await cairn(server, 'cairn file put - --name payroll.csv', file);
  const digest = (await cairn(server, 'cairn put -', blob)).stdout.split(' ')[0]!;
  const filesWith = async (secret: Buffer) => {
    const found: string[] = [];
    for (const path of await readdir(directory, { recursive: true })) {
      // A directory, or a file that the server has just removed.
      const bytes = await readFile(join(directory, path)).catch(() => undefined);
      if (bytes?.includes(secret.subarray(0, 64))) found.push(path);
    }
    return found;
  };
  for (const secret of [file, blob]) expect(await filesWith(secret)).not.toEqual([]);
  return {
    digest,
    async delete() {
      for (const line of deletes) await cairn(server, line.replace('"$digest"', digest));
    },
    find: async () => [...(await filesWith(file)), ...(await filesWith(blob))],
    isRestIntact: async () => (await cairn(server, 'cairn file get kept')).bytes.equals(kept),
  };
}

const tryToErase = (server: string) => runCairn(['gc', '--erase'], { server });
const refusal = (cause: string) => ({ code: 1, stdout: '', stderr: expect.stringContaining(cause) });

it.each([
  { flags: [], blobBytes: 200 },
  { flags: ['--durability', 'memory', '--workers', '2'], blobBytes: 3 * 2 ** 20 },
])('erases what GC leaves on one server, with the flags $flags', async ({ flags, blobBytes }) => {
  const directory = await testDirectory();
  const server = await startCairnServer(['--data', directory, ...flags], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const secrets = await storeSecrets(server.url, directory, blobBytes);
  await secrets.delete();
  await cairn(server.url, 'cairn gc');
  expect(await secrets.find()).not.toEqual([]);
  expect((await cairn(server.url, erase)).stdout).toContain('erased');
  expect(await secrets.find()).toEqual([]);
  expect(await secrets.isRestIntact()).toBe(true);
});

it('erases on every node of a cluster, and fails while one is away', async () => {
  const directory = await testDirectory();
  const group = await RaftProcesses.start(directory, 3);
  onTestFinished(() => group.stop());
  const [url, last] = [group.urls[0]!, group.names[2]!];
  const first = await storeSecrets(url, directory);
  await first.delete();
  await cairn(url, erase);
  expect(await first.find()).toEqual([]);
  expect((await runCairn(['cluster', 'locate', first.digest], { server: url })).stdout).toMatch(/^(.*\tmissing\n){3}$/);

  const second = await storeSecrets(url, directory);
  await expect.poll(second.find).toHaveLength(6);
  await group.kill(last, 'SIGTERM');
  await second.delete();
  await expect.poll(() => tryToErase(url), { interval: 1000 }).toMatchObject(refusal(`${last} is offline`));
  await group.start(last);
  // The first success must be true, however early it comes.
  await expect.poll(() => tryToErase(url), { interval: 200 }).toMatchObject({ code: 0 });
  expect(await second.find()).toEqual([]);
  expect(await second.isRestIntact()).toBe(true);
});

it.each([
  { name: 'a cluster', flags: [] },
  { name: 'a cluster of caches with workers', flags: ['--cache', '1GiB', '--workers', '2'] },
])('erases every kind of data from $name', async ({ flags }) => {
  const directory = await testDirectory();
  const group = await RaftProcesses.start(directory, 3, { flags: [...eraseFlags, ...flags] });
  onTestFinished(() => group.stop());
  await expectAllKindsErased(group.urls, directory, await group.s3UrlOf(group.names[1]!));
});
