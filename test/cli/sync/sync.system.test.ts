// cairn sync with real processes, a real server and real files.

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  appendFile,
  chmod,
  cp,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rename,
  symlink,
  unlink,
  utimes,
  writeFile,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { formatHash, parseHash } from '../../../src/base/digest.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { statCachePath } from '../../../src/client/sync/stat-cache.js';
import { SyncReader } from '../../../src/client/sync/sync-reader.js';
import { type SyncResult, syncDirectory } from '../../../src/client/sync/sync-run.js';
import type { FileItem, TreeItem } from '../../../src/format/tree/tree-item.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { silentUrl } from '../../support/network/silent-address.js';
import {
  type CairnServerProcess,
  finished,
  runCairn,
  spawnCairn,
  startCairnServer,
} from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const directory = suiteDirectory('sync-test');
let server: CairnServerProcess;
let client: CairnClient;
let reader: SyncReader;
let work: string;

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(directory, 'cache'));
  server = await startCairnServer(['--data', join(directory, 'data')]);
  client = connect(server.url);
  reader = new SyncReader();
});

afterAll(async () => {
  vi.unstubAllEnvs();
  await reader.close();
  client.close();
  await server.stop();
});

beforeEach(async () => {
  work = await mkdtemp(join(directory, 'work-'));
});

const run = (args: readonly string[] = []) => runCairn(['sync', work, ...args], { server: server.url });

/** Syncs in-process with no write delay. For the command, timestamps become reliable only after minutes. */
async function synced({ remembers = true } = {}): Promise<Omit<SyncResult, 'tree'> & { readonly tree: string }> {
  const result = await syncDirectory({
    client,
    clock: systemClock,
    signal: new AbortController().signal,
    reader,
    directory: work,
    memory: remembers ? statCachePath(work) : undefined,
    writeDelay: () => 0,
    excludes: undefined,
    onProblem: (path) => expect.unreachable(path),
    onChanged: (path) => expect.unreachable(path),
    onWarning: (path) => expect.unreachable(path),
    expect: () => {},
    advance: () => {},
  });
  return { ...result, tree: formatHash(result.tree) };
}

async function put(path: string, content: string | Uint8Array): Promise<void> {
  await mkdir(dirname(join(work, path)), { recursive: true });
  await writeFile(join(work, path), content);
}

async function itemsOf(tree: string): Promise<TreeItem[]> {
  const items: TreeItem[] = [];
  const reader = await TreeReader.open(treeSource(client), parseHash(tree));
  for await (const item of reader.items()) items.push(item);
  return items;
}

/** Long enough that a file's times are well before the next run. */
const settle = () => sleep(250);

async function makeFiles(count: number, seed: number): Promise<void> {
  const random = seededRandom(seed);
  for (let i = 0; i < count; i++) await put(`d${i % 30}/file ${i}`, random.bytes(random.between(1, 3000)));
}

describe('sync', () => {
  it('stores files, links, empty directories and modes, and prints the digest of the tree', async () => {
    await put('bin/run', '#!/bin/sh\n');
    await chmod(join(work, 'bin/run'), 0o755);
    await put('data', 'data');
    await chmod(join(work, 'data'), 0o444);
    await put('large', seededRandom(1).bytes(3_000_000));
    await put('empty-file', '');
    await mkdir(join(work, 'void/deep'), { recursive: true });
    await symlink('../data', join(work, 'bin/link'));
    const { code, stdout, stderr } = await run();
    expect(code).toBe(exitCodes.ok);
    expect(stdout).toMatch(/^blake3:[0-9a-f]{64}\n$/);
    expect(stderr).toMatch(/^sync 4 files \(.*\): \d+ blobs missing, \d+ uploaded \(.*\), in .* s\n$/);
    const digest = async (path: string) => digestBlob(await readFile(join(work, path)));
    const plain = { executable: false, readonly: false };
    expect(await itemsOf(stdout.trim())).toEqual([
      { kind: 'symlink', path: 'bin/link', target: '../data' },
      { kind: 'file', path: 'bin/run', digest: await digest('bin/run'), executable: true, readonly: false },
      { kind: 'file', path: 'data', digest: await digest('data'), executable: false, readonly: true },
      { kind: 'file', path: 'empty-file', digest: await digest('empty-file'), ...plain },
      { kind: 'file', path: 'large', digest: await digest('large'), ...plain },
      { kind: 'directory', path: 'void/deep' },
    ]);
    const { complete } = await client.checkTree(parseHash(stdout.trim()));
    expect(complete).toBe(true);
  });

  it('neither reads nor uploads the second time, and builds the same tree without the cache', async () => {
    await makeFiles(200, 2);
    await settle();
    const first = await synced();
    expect(first).toMatchObject({ files: 200, filesRead: 200, problems: 0 });
    expect(first.blobsUploaded).toBe(first.blobsMissing);
    expect(first.blobsUploaded).toBeGreaterThan(200);
    const second = await synced();
    expect(second).toMatchObject({
      tree: first.tree,
      filesRead: 0,
      blobsMissing: 0,
      blobsUploaded: 0,
      bytesUploaded: 0,
    });
    expect(await synced({ remembers: false })).toMatchObject({ tree: first.tree, filesRead: 200, blobsUploaded: 0 });
    const copy = join(directory, 'copy');
    await cp(work, copy, { recursive: true });
    const { stdout } = await runCairn(['sync', copy], { server: server.url });
    expect(stdout).toBe(`${first.tree}\n`);
  });

  it('sends a changed file and a few kilobytes, and the old digest when the change is undone', async () => {
    await makeFiles(1000, 3);
    await settle();
    const first = await synced();
    const path = 'd7/file 7';
    const before = await readFile(join(work, path));
    await put(path, randomBytes(100_000));
    await put('d7/new file', 'new');
    await unlink(join(work, 'd3/file 3'));
    await rename(join(work, 'd4/file 4'), join(work, 'd4/file 4 renamed'));
    const second = await synced();
    expect(second.tree).not.toBe(first.tree);
    expect(second).toMatchObject({ files: 1000, filesRead: 3 });
    expect(second.bytesUploaded).toBeLessThan(100_000 + 3 + 80_000);
    expect(second.blobsUploaded).toBeLessThan(15);
    await put(path, before);
    await unlink(join(work, 'd7/new file'));
    await rename(join(work, 'd4/file 4 renamed'), join(work, 'd4/file 4'));
    await put(
      'd3/file 3',
      (
        await client.readBatch([
          (
            await itemsOf(first.tree)
          ).flatMap((item) => (item.kind === 'file' && item.path === 'd3/file 3' ? [item.digest] : []))[0]!,
        ])
      )[0]!,
    );
    expect(await synced()).toMatchObject({ tree: first.tree, blobsUploaded: 0 });
  });

  it('notices a change of the same length, of a mode, and of a link’s target', async () => {
    await put('same', 'aaaa');
    await put('mode', 'mode');
    await symlink('same', join(work, 'link'));
    await settle();
    const trees = [(await synced()).tree];
    const old = new Date(1_500_000_000_000);
    await utimes(join(work, 'same'), old, old);
    trees.push((await synced()).tree);
    expect(trees[1]).toBe(trees[0]);
    await writeFile(join(work, 'same'), 'bbbb');
    await utimes(join(work, 'same'), old, old);
    trees.push((await synced()).tree);
    await chmod(join(work, 'mode'), 0o755);
    trees.push((await synced()).tree);
    await unlink(join(work, 'link'));
    await symlink('mode', join(work, 'link'));
    trees.push((await synced()).tree);
    expect(new Set(trees).size).toBe(trees.length - 1);
  });

  it('detects a write in the same clock tick as the read', async () => {
    const file = join(work, 'racy');
    for (let i = 0; i < 3; i++) {
      await writeFile(file, `one ${i}`);
      const first = await synced();
      // The same inode, size and, where the clock is coarse enough, times.
      await writeFile(file, `two ${i}`);
      const second = await synced();
      expect(second.filesRead).toBe(1);
      expect(second.tree).not.toBe(first.tree);
    }
  });

  it('uploads blobs again that the server lost, even with a complete cache', async () => {
    await makeFiles(200, 4);
    await put('large', randomBytes(200_000));
    await settle();
    const { tree } = await synced();
    // By now the server has cached that the tree is complete.
    expect(await synced()).toMatchObject({ tree, filesRead: 0, blobsMissing: 0 });
    const items = await itemsOf(tree);
    const gone = items.filter((item, i) => item.kind === 'file' && (i % 40 === 0 || item.path === 'large'));
    await client.delete(gone.flatMap((item) => (item.kind === 'file' ? [item.digest.hash] : [])));
    expect(await synced()).toMatchObject({ tree, filesRead: 0, blobsMissing: gone.length, blobsUploaded: gone.length });
    await client.delete([parseHash(tree)]);
    expect(await synced()).toMatchObject({ tree, filesRead: 0, blobsUploaded: 1 });
    expect((await client.checkTree(parseHash(tree))).complete).toBe(true);
  });

  it('ignores and rewrites a damaged cache', async () => {
    await makeFiles(50, 5);
    await settle();
    const { tree } = await synced();
    const memory = statCachePath(work);
    const bytes = await readFile(memory);
    bytes[bytes.length >> 1]! ^= 1;
    await writeFile(memory, bytes);
    expect(await synced()).toMatchObject({ tree, filesRead: 50, blobsUploaded: 0 });
    expect(await synced()).toMatchObject({ tree, filesRead: 0 });
    expect((await readdir(dirname(memory))).filter((name) => !name.endsWith('.memory'))).toEqual([]);
  });

  it('skips excluded entries', async () => {
    for (const path of ['a.log', 'keep.log', 'src/a.js', 'node_modules/x/y.js', 'src/b.tmp']) await put(path, path);
    await put('patterns', '*.tmp\n/patterns\n');
    const list = join(work, 'patterns');
    const args = ['--exclude', '*.log', '--exclude', '!keep.log', '--exclude', 'node_modules/', '--exclude-from', list];
    const { stdout } = await run(args);
    expect((await itemsOf(stdout.trim())).map(({ path }) => path)).toEqual(['keep.log', 'src/a.js']);
    const mistyped = await run([
      '--exclude-from',
      list,
      '--exclude',
      'node_modules',
      '--exclude',
      '*.log',
      '--exclude',
      'scr/',
    ]);
    expect(mistyped.stderr).toMatch(/^warning: nothing matches "scr\/";/m);
    await writeFile(list, Buffer.from('/patterns\nSchlüssel/\n', 'latin1'));
    const refused = await run(['--exclude-from', list]);
    expect(refused).toMatchObject({ code: exitCodes.usage, stdout: '' });
    expect(refused.stderr).toContain(`line 2 of ${list} is not UTF-8`);
  });

  it('reports unsupported entries, stores the rest, and exits with 1', async () => {
    await put('good', 'good');
    await put('Good', 'other');
    await symlink('/etc/passwd', join(work, 'absolute'));
    await symlink('../outside', join(work, 'climbing'));
    execFileSync('mkfifo', [join(work, 'pipe')]);
    await writeFile(Buffer.concat([Buffer.from(`${work}/`), Buffer.from([0xff, 0x61])]), 'bad');
    const { code, stdout, stderr } = await run();
    expect(code).toBe(exitCodes.failed);
    expect((await itemsOf(stdout.trim())).map(({ path }) => path)).toEqual(['Good', 'good']);
    expect(stderr).toMatch(/cairn: .*"absolute".* is absolute/);
    expect(stderr).toMatch(/cairn: .*"climbing".* leads out of the tree/);
    expect(stderr).toMatch(/cairn: pipe is a pipe/);
    expect(stderr).toMatch(/not UTF-8.* ff61\n/);
    expect(stderr).toMatch(/warning: .* collide on case-insensitive file systems/);
    expect(stderr).toMatch(/4 left out/);
    const json = await run(['--json']);
    expect(json.code).toBe(exitCodes.failed);
    const names = json.stderr
      .trim()
      .split('\n')
      .map((line) => (JSON.parse(line) as { name: string }).name);
    expect(names).toContain('climbing');
    expect(JSON.parse(json.stdout)).toMatchObject({ problems: 4, files: 2 });
  });

  it('syncs an empty directory, and rejects a non-directory', async () => {
    expect(await itemsOf((await synced()).tree)).toEqual([]);
    await put('file', '');
    for (const name of ['file', 'absent']) {
      const { code, stdout, stderr } = await runCairn(['sync', join(work, name)], { server: server.url });
      expect([code, stdout]).toEqual([exitCodes.failed, '']);
      expect(stderr).toContain(name);
    }
    expect((await runCairn(['sync'], { server: server.url })).code).toBe(exitCodes.usage);
    expect((await runCairn(['sync', work], { server: silentUrl })).code).toBe(exitCodes.unreachable);
  });

  it('stores a prefix of each growing file', async () => {
    await makeFiles(100, 7);
    await put('large', randomBytes(4_000_000));
    const growing = ['large', 'd1/file 1'];
    let stop = false;
    const writing = (async () => {
      while (!stop) for (const path of growing) await appendFile(join(work, path), 'more');
    })();
    const { code, stdout, stderr } = await run();
    stop = true;
    await writing;
    const tree = stdout.trim();
    expect(code).toBe(stderr.includes('changed while it was read') ? exitCodes.failed : exitCodes.ok);
    expect((await client.checkTree(parseHash(tree))).complete).toBe(true);
    const items = await itemsOf(tree);
    expect(items).toHaveLength(101);
    for (const path of growing) {
      const item = items.find((each) => each.path === path) as FileItem;
      const bytes = await readFile(join(work, path));
      expect(digestBlob(bytes.subarray(0, item.digest.size))).toEqual(item.digest);
    }
  });
});

describe('sync, interrupted', () => {
  it('exits with 4 when the server is killed, and succeeds when rerun', async () => {
    await makeFiles(2000, 8);
    await settle();
    const data = join(directory, 'killed');
    let want = '';
    for (let round = 0; round < 2; round++) {
      const victim = await startCairnServer(['--data', data, '--log-level', 'silent']);
      const child = spawnCairn(['sync', work], { server: victim.url });
      child.stdin.end();
      const end = finished(child);
      // The first kill comes before any upload, and the second among them.
      if (round > 0) {
        const watcher = connect(victim.url);
        while ((await watcher.list()[Symbol.asyncIterator]().next()).done) await sleep(10);
        watcher.close();
      }
      await victim.stop('SIGKILL');
      const { code, stdout } = await end;
      expect([exitCodes.unreachable, exitCodes.ok]).toContain(code);
      expect(stdout === '').toBe(code !== exitCodes.ok);
      if (code === exitCodes.ok) want = stdout;
    }
    const last = await startCairnServer(['--data', data]);
    const { code, stdout } = await runCairn(['sync', work], { server: last.url });
    expect(code).toBe(exitCodes.ok);
    if (want !== '') expect(stdout).toBe(want);
    const second = connect(last.url);
    expect((await second.checkTree(parseHash(stdout.trim()))).complete).toBe(true);
    second.close();
    await last.stop();
  });

  it('exits with 130 on Ctrl-C', async () => {
    await makeFiles(1500, 9);
    const child = spawnCairn(['sync', work], { server: server.url });
    child.stdin.end();
    const end = finished(child);
    // Signal handlers may not be installed before the first request.
    const calls = async () => {
      const metrics = await (await fetch(`${server.url}/metrics`)).text();
      const counts = [...metrics.matchAll(/^cairn_calls_total\{protocol="grpc".*\} (\d+)$/gm)];
      return counts.reduce((sum, [, count]) => sum + Number(count), 0);
    };
    const before = await calls();
    await expect.poll(calls, { interval: 20 }).toBeGreaterThan(before);
    child.kill('SIGINT');
    const { code } = await end;
    expect([exitCodes.interrupted, exitCodes.ok]).toContain(code);
  });

  it('lets two clients with overlapping trees both succeed', async () => {
    await makeFiles(400, 10);
    const other = await mkdtemp(join(directory, 'other-'));
    await cp(work, other, { recursive: true });
    await writeFile(join(other, 'own'), randomBytes(1000));
    const [mine, theirs] = await Promise.all([
      run(['--no-cache']),
      runCairn(['sync', other, '--no-cache'], { server: server.url }),
    ]);
    expect([mine.code, theirs.code]).toEqual([exitCodes.ok, exitCodes.ok]);
    for (const { stdout } of [mine, theirs]) {
      expect((await client.checkTree(parseHash(stdout.trim()))).complete).toBe(true);
    }
    expect(mine.stdout).not.toBe(theirs.stdout);
  });
});

it('prints the digest of the root node', async () => {
  await put('a', 'a');
  const { tree } = await synced();
  const pieces: Uint8Array[] = [];
  for await (const piece of client.get(parseHash(tree))) pieces.push(piece);
  expect(formatHash(digestBlob(Buffer.concat(pieces)).hash)).toBe(tree);
});

describe('--follow-links', () => {
  const model = (...args: string[]) => runCairn(['sync', join(work, 'model'), ...args], { server: server.url });
  const digestsOf = async ({ stdout }: { readonly stdout: string }) =>
    (await itemsOf(stdout.trim())).map((item) => [item.path, (item as FileItem).digest]);

  beforeEach(() => mkdir(join(work, 'model')).then(() => {}));

  it('stores the files that links lead to, also after a link or its target has changed', async () => {
    const [first, second, third] = [1, 2, 3].map((seed) => seededRandom(seed).bytes(1_100_000));
    await put('blobs/first', first!);
    await put('blobs/second', second!);
    const link = join(work, 'model/weights');
    await symlink('../blobs/first', link);
    expect(await model()).toMatchObject({ code: 1, stderr: expect.stringContaining('--follow-links') });
    const stored = async () => digestsOf(await model('--follow-links', '--name', 'followed'));
    expect(await stored()).toEqual([['weights', digestBlob(first!)]]);
    await unlink(link);
    await symlink('../blobs/second', link);
    expect(await stored()).toEqual([['weights', digestBlob(second!)]]);
    await put('blobs/second', third!);
    expect(await stored()).toEqual([['weights', digestBlob(third!)]]);
  });

  it('refuses a watch, and an exclude that would miss what is behind a link', async () => {
    await put('private/key', 'secret');
    await symlink('../private', join(work, 'model/link'));
    expect((await model('--follow-links', '--watch')).code).toBe(exitCodes.usage);
    for (const pattern of [join(work, 'model/link/'), join(work, 'model/link/key')])
      expect((await model('--follow-links', '--exclude', pattern)).stderr).toContain('would not exclude');
    expect(await digestsOf(await model('--follow-links', '--exclude', 'link/'))).toEqual([]);
  });
});
