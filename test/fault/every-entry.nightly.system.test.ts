// Harms each entry of a real data directory in turn, and each group that a shell pattern matches, and then lets the server do everything that deletes. If status is
// healthy, all data must read back as it stands. Otherwise it must once the entry's top-level file or directory is put
// back. No stranger is ever admitted, and the backup keeps every blob.

import { existsSync, statSync } from 'node:fs';
import { mkdtemp, open, readdir, readFile, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { allBlobs } from '../../src/backup/snapshot.js';
import { concatBytes } from '../../src/base/bytes.js';
import { hashHex, parseHash } from '../../src/base/digest.js';
import { connect, FileClient } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { openRepository } from '../../src/server/offline/backup/open-repository.js';
import { withOfflineAccounts } from '../../src/server/offline/offline-accounts.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { seededRandom } from '../support/simulation/random.js';
import { copy, groupsOf } from './entries.js';

const root = await mkdtemp(join(tmpdir(), 'cairn-every-entry-'));
afterAll(() => rm(root, { recursive: true }));
const [sound, older, backups] = [join(root, 'sound'), join(root, 'older'), join(root, 'backups')];
const random = seededRandom(1);
/** What each path of the server must return. */
const contents = new Map<string, Uint8Array>();
const blobPath = (bytes: Uint8Array) => `/blobs/${hashHex(digestBlob(bytes).hash)}`;
const deleted = random.bytes(70_000);

const { token } = await withOfflineAccounts({ data: sound, make: true }, async (admin) => {
  await admin.addAccount({ name: 'root', roles: ['admin'] });
  return admin.createToken({ account: 'root' });
});
const headers = { authorization: `Bearer ${token}` };
const cairn = (server: string, ...args: string[]) => runCairn(args, { server, env: { CAIRN_TOKEN: token } });
const start = (data: string) => startCairnServer(['--data', data, '--gateway', 'all']);

async function serving<T>(data: string, work: (url: string) => Promise<T>, signal?: 'SIGKILL'): Promise<T> {
  const server = await start(data);
  return work(server.url).finally(() => server.stop(signal));
}

/** Stores blobs, a file, a tree and a cache key, and converts them. */
async function store(url: string, name: string, large: readonly Uint8Array[]): Promise<void> {
  const client = connect(url, { token });
  const files = new FileClient({ addresses: [url], token });
  for (const bytes of [compressibleBytes(random, 3000), ...large]) {
    await client.put(bytes);
    contents.set(blobPath(bytes), bytes);
  }
  const [file, item, value] = [random.bytes(2000), random.bytes(500), random.bytes(500)];
  contents.set(`/api/v1/files/${(await files.upload(name, file)).file_id}`, file);
  await (await client.namedTrees()).set(name, parseHash(await uploadTree(client, { item })));
  contents.set(`/trees/@${name}/item`, item);
  await fetch(`${url}/cache/team/${name}`, { method: 'PUT', headers, body: value });
  contents.set(`/cache/team/${name}`, value);
  files.close();
  client.close();
  expect(await cairn(url, 'gc')).toMatchObject({ code: 0, stdout: expect.stringContaining('saved') });
}

/** The paths that do not return what was stored. */
async function unreadable(url: string): Promise<string[]> {
  const wrong: string[] = [];
  for (const [path, bytes] of contents) {
    const read = await fetch(url + path, { headers })
      .then(async (response) => (response.ok ? response.arrayBuffer() : response.body?.cancel()))
      .catch(() => undefined);
    if (read instanceof ArrayBuffer) expect(Buffer.from(read).equals(bytes), `wrong bytes of ${path}`).toBe(true);
    else wrong.push(path);
  }
  return wrong;
}

async function blobsIn(repository: string): Promise<string[]> {
  const opened = await openRepository(repository, false);
  const paths: string[] = [];
  for await (const { hash } of allBlobs(opened.store)) paths.push(`/blobs/${hashHex(hash)}`);
  await opened.close();
  return paths;
}

const version = compressibleBytes(random, 2_200_000);
await serving(sound, (url) => store(url, 'first', [version, compressibleBytes(random, 100_000), deleted]));
await copy(sound, older);
// After a crash the log gets another segment.
await serving(sound, (url) => cairn(url, 'rm', basename(blobPath(deleted))), 'SIGKILL');
contents.delete(blobPath(deleted));
await serving(sound, async (url) => {
  await store(url, 'second', [concatBytes([version, random.bytes(100)]), random.bytes(70_000)]);
  expect((await readdir(join(sound, 'large'), { recursive: true })).join()).not.toContain(basename(blobPath(version)));
  await cairn(url, 'scrub', '--now');
  expect(await cairn(url, 'backup', backups)).toMatchObject({ code: 0 });
  expect(await unreadable(url)).toEqual([]);
});

type Harm = (path: string) => Promise<void>;

/** The harms that change this entry. */
async function harmsOf(entry: string): Promise<Record<string, Harm>> {
  const [current, earlier] = [join(sound, entry), join(older, entry)];
  const stat = statSync(current);
  const middle = Math.floor(stat.size / 2);
  const flip: Harm = async (path) => {
    const file = await open(path, 'r+');
    const { buffer } = await file.read(Buffer.alloc(1), 0, 1, middle);
    await file.write(Uint8Array.of(buffer[0]! ^ 1), 0, 1, middle).finally(() => file.close());
  };
  const hasChanged = async () =>
    stat.isFile() ? !(await readFile(current)).equals(await readFile(earlier)) : !entry.includes('/');
  return {
    removed: (path) => rm(path, { recursive: true }),
    ...(stat.isFile() && stat.size > 0 && { truncated: (path) => truncate(path, middle), 'one bit wrong': flip }),
    ...(existsSync(earlier) && (await hasChanged()) && { 'an older copy': (path) => copy(earlier, path) }),
  };
}

const cases: { name: string; entries: readonly string[]; how: string; harm: Harm }[] = [];
for (const entry of (await readdir(sound, { recursive: true })).sort()) {
  for (const [how, harm] of Object.entries(await harmsOf(entry)))
    cases.push({ name: entry, entries: [entry], how, harm });
}

for (const { name, entries } of groupsOf(await readdir(sound))) {
  if (entries.length === 1) continue;
  const remove: Harm = (path) => rm(path, { recursive: true });
  const restore: Harm = (path) =>
    existsSync(join(older, basename(path))) ? copy(join(older, basename(path)), path) : remove(path);
  cases.push(
    { name, entries, how: 'all removed', harm: remove },
    { name, entries, how: 'all older copies', harm: restore },
  );
}

it.each(cases)('$name: $how', async ({ entries, harm }) => {
  const [data, repository] = [join(root, 'data'), join(root, 'repository')];
  await Promise.all([copy(sound, data), copy(backups, repository)]);
  for (const entry of entries) await harm(join(data, entry));

  // A server may also refuse to start, with an error of its own.
  const server = await start(data).catch((error: Error) => void expect(error.message).toMatch(/^cairn: |: cairn: /m));
  if (server !== undefined) {
    const { url } = server;
    try {
      expect((await fetch(`${url}/cache/team/first`, { method: 'HEAD' })).status).toBe(401);
      await cairn(url, 'scrub', '--now');
      await cairn(url, 'gc');
      await cairn(url, 'backup', repository, '--keep-last', '1');
      expect(await blobsIn(repository)).toEqual(expect.arrayContaining([...contents.values()].map(blobPath)));
      const isHealthy = (await cairn(url, 'status')).code === 0;
      const wrong = await unreadable(url);
      if (isHealthy) {
        expect(wrong).toEqual([]);
        expect((await fetch(url + blobPath(deleted), { method: 'HEAD', headers })).status).toBe(404);
        return;
      }
    } finally {
      await server.stop();
    }
  }

  for (const top of entries.map((entry) => entry.split('/')[0]!)) await copy(join(sound, top), join(data, top));
  await serving(data, async (url) => {
    await cairn(url, 'scrub', '--now');
    expect(await cairn(url, 'gc', '--accept-loss', '--trust-metadata')).toMatchObject({ code: 0 });
    expect(await unreadable(url)).toEqual([]);
    expect(await cairn(url, 'status')).toMatchObject({ code: 0 });
  });
});
