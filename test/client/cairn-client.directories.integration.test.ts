// What `connect` adds to blobs: sync, checkout and files. The commands' tests cover the runs that both share.

import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type CairnClient, connect, digestBlob, formatDigest, formatHash } from '../../src/client/client.js';
import { password } from '../support/access/accounts.js';
import { snapshot } from '../support/disk/file-tree.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const work = suiteDirectory('library');
let server: CairnServerProcess;
let client: CairnClient;

beforeAll(async () => {
  const data = ['--data', join(work, 'data')];
  await runCairn(['user', 'add', 'root', '--role', 'admin', ...data], { input: `${password}\n` });
  server = await startCairnServer(data);
  client = connect(server.url, { user: 'root', password });
  vi.stubEnv('XDG_CACHE_HOME', join(work, 'cache'));
});

afterAll(async () => {
  vi.unstubAllEnvs();
  client.close();
  await server.stop();
});

async function directoryOf(files: Readonly<Record<string, string>> = {}): Promise<string> {
  const directory = await mkdtemp(join(work, 'directory-'));
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(directory, path)), { recursive: true });
    await writeFile(join(directory, path), text);
  }
  return directory;
}

const failsWith = (code: string, call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code });

it('names a tree that lacks an entry only if the caller handles problems', async () => {
  const directory = await directoryOf({ a: 'a' });
  execFileSync('mkfifo', [join(directory, 'pipe')]);
  const paths: string[] = [];
  await expect(client.sync(directory, { name: 'strict' })).rejects.toThrow('pipe');
  const synced = await client.sync(directory, { name: 'lenient', onProblem: (path) => paths.push(path) });
  expect([synced.version, synced.files, paths]).toEqual([1, 1, ['pipe']]);
  // Now there is nothing to upload.
  await expect(client.sync(directory, { name: 'strict' })).rejects.toThrow('pipe');
  await failsWith('not_found', client.tree('strict'));
});

it('keeps a directory that is edited while the file that replaces it is downloaded', async () => {
  const { tree } = await client.sync(await directoryOf({ x: 'a file' }));
  const directory = await directoryOf({ 'x/deep/draft': 'synced' });
  await client.sync(directory);
  const draft = join(directory, 'x/deep/draft');
  const readBatch = client.readBatch.bind(client);
  const download = vi.spyOn(client, 'readBatch').mockImplementation(async (...request) => {
    const blobs = await readBatch(...request);
    if (blobs.some((bytes) => `${Buffer.from(bytes!)}` === 'a file')) await writeFile(draft, 'edited meanwhile');
    return blobs;
  });
  await expect(client.checkout(tree, directory).finally(() => download.mockRestore())).rejects.toThrow('modified');
  expect(await readFile(draft, 'utf8')).toBe('edited meanwhile');
});

it('keeps local edits unless forced, and what the last sync excluded', async () => {
  const { tree } = await client.sync(await directoryOf({ edited: 'new', added: 'new' }));
  const directory = await directoryOf({ '.env': 'secret', extra: '' });
  await client.sync(directory, { exclude: ['.env'] });
  await writeFile(join(directory, 'edited'), 'own');
  await failsWith('failed_precondition', client.checkout(tree, directory));
  const changes: string[] = [];
  const onPreview = (path: string, action: string) => changes.push(`${action} ${path}`);
  await client.checkout(tree, directory, { force: true, delete: true, dryRun: true, onPreview });
  expect(changes.sort()).toEqual(['remove extra', 'replace edited']);
  expect(await readFile(join(directory, 'edited'), 'utf8')).toBe('own');
  expect(await client.checkout(formatHash(tree), directory, { force: true, delete: true })).toMatchObject({
    written: 1,
  });
  expect((await readdir(directory)).sort()).toEqual(['.cairn', '.env', 'added', 'edited']);
});

it('rejects arguments that could destroy files by mistake', async () => {
  const directory = await directoryOf({ a: 'a' });
  const { tree } = await client.sync(directory);
  await failsWith('invalid_argument', client.checkout(tree, '', { dryRun: true }));
  for (const options of [{ delete: 'false' }, { exclude: '.git' }, { dryrun: true }, 'name']) {
    await failsWith('invalid_argument', client.checkout(tree, directory, options as never));
  }
});

it('runs syncs and checkouts concurrently', async () => {
  const syncFiles = async (length: number) => {
    const files = Array.from({ length }, (_, i) => [`${i % 5}/${i}`, `${i}`.repeat(70_000)]);
    const source = await directoryOf(Object.fromEntries(files));
    return { source, copy: await directoryOf(), ...(await client.sync(source)) };
  };
  const trees = await Promise.all([1, 20].map(syncFiles));
  await Promise.all(trees.map(({ tree, copy }) => client.checkout(tree, copy)));
  for (const { source, copy } of trees) expect(await snapshot(copy)).toEqual(await snapshot(source));
});

it('cancels a sync and the calls for files when it is closed', async () => {
  const own = connect(server.url, { user: 'root', password });
  await failsWith('canceled', own.sync(await directoryOf({ a: 'closed' }), { onProgress: () => own.close() }));
  const listing = (await own.files()).list();
  own.close();
  await failsWith('canceled', listing);
});

it('uses its credentials for files, and counts their traffic', async () => {
  const before = client.traffic().sentBytes;
  await (await client.files()).upload('a', 'text');
  expect(client.traffic().sentBytes).toBeGreaterThan(before);
});

it('accepts digests as text', async () => {
  const digest = digestBlob(Buffer.from('as text'));
  const [hash, sized] = [formatHash(digest.hash), formatDigest(digest)];
  const access = await client.access();
  await failsWith('invalid_argument', access.createLink({ upload: hash }, 3600));
  await failsWith('invalid_argument', access.createLink({ upload: sized }, '1h' as never));
  const { url } = await access.createLink({ upload: sized });
  expect((await fetch(url, { method: 'PUT', body: 'as text' })).status).toBe(201);
  expect(await client.putMany([{ digest: sized, open: () => 'as text' }])).toMatchObject({ presentCount: 1 });
  expect((await (await client.retention()).extendLease([sized])).missing).toEqual([]);
  expect(await new Blob([await client.bytes(sized)]).text()).toBe('as text');
  expect(await (await fetch((await access.createLink({ blob: hash }, 3600)).url)).text()).toBe('as text');
  const tree = formatHash((await client.sync(await directoryOf({ a: 'linked' }))).tree);
  expect(await (await fetch(`${(await access.createLink({ tree }, 3600)).url}a`)).text()).toBe('linked');
  expect((await (await client.tree(tree)).changesSince(tree).next()).done).toBe(true);
  const [stat] = await client.stat([tree]);
  expect(formatHash((await client.tree(`${tree} ${stat!.size}`)).hash)).toBe(tree);
});
