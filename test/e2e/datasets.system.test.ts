// Several people share a dataset: what a sync says about their changes, and what a download moves and reads.

import { linkSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CairnClient, connect, digestBlob } from '../../src/client/client.js';
import { statFile } from '../../src/client/local/file-stats.js';
import { writeDelay } from '../../src/client/local/reliable-times.js';
import { isUnfinished } from '../../src/client/local/temporary-name.js';
import { unfinishedIn } from '../../src/client/sync/rewritten-file.js';
import { checkoutRecordPath, StatCache, statCachePath, writeStatCache } from '../../src/client/sync/stat-cache.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { snapshot } from '../support/disk/file-tree.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { finished, runCairn, spawnCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { type Served, serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';

const work = suiteDirectory('datasets');
const random = seededRandom(1);
let served: Served;
let client: CairnClient;
const cairn = (...args: string[]) => runCairn(args, { server: served.url });

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(work, 'cache'));
  served = await serve(undefined, { data: join(work, 'data'), durability: 'memory' });
  client = connect(served.url, { compression: 'never' });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(async () => {
  vi.unstubAllEnvs();
  client.close();
  await served.server.close();
});

describe('a sync', () => {
  it('refuses a partial checkout, and names what it removes if that is meant', async () => {
    await client.sync(await jobWith({ 'train/a': 'a', 'train/b': 'b', test: 'c' }), { name: 'partial' });
    const copy = await jobWith();
    await cairn('checkout', 'partial', copy, '--exclude', 'train');
    const refusal = { code: 1, stderr: expect.stringContaining('to train/a, train/b that this directory lacks') };
    for (const flags of [[], ['--dry-run']])
      expect(await cairn('sync', copy, '--name', 'partial', ...flags)).toMatchObject(refusal);
    const { code, stderr } = await cairn('sync', copy, '--name', 'partial', '--replace');
    expect([code, stderr]).toEqual([0, expect.stringMatching(/removed train\/a.*2 removed/s)]);
  });

  it('refuses a checkout whose name has moved, whatever version it expects', async () => {
    const [ann, bob] = [await jobWith({ a: 'a' }), await jobWith({ bob: 'bob' })];
    await client.sync(ann, { name: 'moved', expectedVersion: 0 });
    await cairn('checkout', 'moved', bob);
    writeFileSync(join(ann, 'ann'), 'ann');
    await client.sync(ann, { name: 'moved', expectedVersion: 1 });
    for (const flags of [[], ['--if-version', '1'], ['--if-version', '2'], ['--if-version', '1', '--replace']])
      expect(await cairn('sync', bob, '--name', 'moved', ...flags), `${flags}`).toMatchObject({ code: 1 });
    expect(await cairn('sync', bob, '--if-version', '1')).toMatchObject({ code: 2 });
    expect(await client.sync(bob, { name: 'moved', replace: true })).toMatchObject({
      version: 3,
      removedPaths: ['ann'],
    });
    expect(await client.sync(bob, { name: 'moved' })).toMatchObject({ version: 3, removed: 0 });
  });

  it('refuses a version that is added while it uploads', async () => {
    const [ann, bob] = [await jobWith({ ann: '' }), await jobWith({ bob: '' })];
    const putMany = client.putMany.bind(client);
    vi.spyOn(client, 'putMany').mockImplementationOnce(async (...request) => {
      await cairn('sync', ann, '--name', 'raced');
      return putMany(...request);
    });
    await expect(client.sync(bob, { name: 'raced', expectedVersion: 0 })).rejects.toMatchObject({
      code: 'failed_precondition',
    });
  });

  it('that is refused after its upload leaves its edits to the user, and the rest to a checkout', async () => {
    const ann = await jobWith({ labels: 'cat', notes: 'none' });
    await client.sync(ann, { name: 'refused' });
    writeFileSync(join(ann, 'labels'), 'a week of labels');
    const bob = await jobWith({ labels: 'cat', notes: 'of bob' });
    const putMany = client.putMany.bind(client);
    vi.spyOn(client, 'putMany').mockImplementationOnce(async (...request) => {
      await cairn('sync', bob, '--name', 'refused');
      return putMany(...request);
    });
    await expect(client.sync(ann, { name: 'refused', expectedVersion: 1 })).rejects.toMatchObject({
      code: 'failed_precondition',
    });
    const directory = realpathSync(ann);
    const cached = StatCache.read(statCachePath(directory), directory)!;
    expect(cached.hasDigest(0, digestBlob('a week of labels'))).toBe(true);
    expect(await cairn('checkout', 'refused', ann)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('labels'),
    });
    const contents = ['labels', 'notes'].map((name) => readFileSync(join(ann, name), 'utf8'));
    expect(contents).toEqual(['a week of labels', 'of bob']);
  });

  it('takes a marked file for unfinished until it has regained its size, or an hour has passed', async () => {
    const names = await client.namedTrees();
    const omissions = { patterns: [], paths: [], incomplete: true, changedPaths: ['short', 'long'] };
    await client.sync(await jobWith({ short: 'whole', long: 'whole' }), { name: 'unfinished' });
    const { tree } = await client.sync(await jobWith({ short: 'wh', long: 'whole, and more' }));
    const latest = await names.set('unfinished', tree, { omissions });
    const unfinishedAfter = (milliseconds: number) =>
      unfinishedIn(
        { client, clock: { now: () => latest.storedAt + milliseconds }, signal: new AbortController().signal },
        latest,
      );
    expect([await unfinishedAfter(60_000), await unfinishedAfter(3_700_000)]).toEqual([new Set(['short']), new Set()]);
  });

  it('marks a version with a rewritten file, so that readers are warned and the last good version stays', async () => {
    const directory = await jobWith({ weights: 'good' });
    await client.sync(directory, { name: 'rewritten' });
    const rewrite = () => writeFileSync(join(directory, 'weights'), random.bytes(200_000));
    rewrite();
    // Each pass over the file finds other bytes, up to the last one, which is over the sync's temporary copy.
    const putMany = client.putMany.bind(client);
    const putting = vi.spyOn(client, 'putMany').mockImplementation(async (items, options) => {
      const taken = [];
      for await (const item of items) taken.push(item);
      rewrite();
      return putMany(taken, options);
    });
    expect(await client.sync(directory, { name: 'rewritten' })).toMatchObject({
      version: 2,
      changedPaths: ['weights'],
    });
    putting.mockRestore();
    expect((await cairn('trees', 'rewritten')).stderr).toBe('warning: rewritten@2 is incomplete\n');
    await cairn('trees', 'set', 'copy of rewritten', 'rewritten');
    const checkout = await cairn('checkout', 'copy of rewritten', await jobWith());
    expect(checkout.stderr).toContain('incomplete: weights changed while its sync read it');
    const prune = async () => (await cairn('trees', 'prune', 'rewritten', '--keep-last', '1')).stdout.match(/@\d/g);
    expect(await prune()).toBeNull();
    await client.sync(directory, { name: 'rewritten' });
    expect(await prune()).toEqual(['@2', '@1']);
  });

  it('points to the cache commands for a build directory', async () => {
    const { code, stderr } = await cairn('sync', await jobWith({ 'CMakeCache.txt': '' }));
    expect([code, stderr]).toEqual([0, expect.stringContaining('cache save')]);
  });
});

it('moves each digest once', async () => {
  const [source, copy] = [
    await jobWith({ big: random.bytes(9_000_000), small: random.bytes(60_000) }),
    await jobWith(),
  ];
  for (const name of ['b1', 'b2', 'b3']) linkSync(join(source, 'big'), join(source, name));
  for (let i = 0; i < 520; i++) writeFileSync(join(source, `t${i}`), '');
  linkSync(join(source, 'small'), join(source, 'z'));
  const before = client.traffic();
  const { tree } = await client.sync(source);
  expect(client.traffic().sentBytes - before.sentBytes).toBeLessThan(9_300_000);
  const reads = vi.spyOn(client, 'readBatch');
  await client.checkout(tree, copy);
  expect(client.traffic().receivedBytes - before.receivedBytes).toBeLessThan(9_300_000);
  expect(JSON.stringify(reads.mock.calls).match(/"size":60000/g)).toHaveLength(1);
  expect(await cairn('verify', Buffer.from(tree).toString('hex'), copy)).toMatchObject({ code: 0 });
});

describe('an interrupted download', () => {
  const content = random.bytes(8_000_000);
  let manifest: string;
  beforeAll(async () => {
    const source = join(work, 'source');
    mkdirSync(source);
    writeFileSync(join(source, 'big'), content, { mode: 0o444 });
    await client.sync(source, { name: 'large' });
    await cairn('file', 'put', join(source, 'big'), '--name', 'folder/big');
    manifest = (await (await client.files()).info('folder/big')).manifest!;
  });

  /** Returns a directory with a part of the file, and the path of that part. */
  async function interrupt(args: readonly string[], signal: NodeJS.Signals) {
    const [cwd, proxy] = [await jobWith(), await startCuttingProxy(served.url)];
    onTestFinished(() => proxy.close());
    proxy.bytesUntilStall = 7_000_000;
    const child = spawnCairn([...args, '--compression=never'], { server: proxy.url, cwd });
    const ended = finished(child);
    const part = () => join(cwd, readdirSync(cwd).find(isUnfinished)!);
    await expect.poll(() => statSync(part()).size).toBeGreaterThan(1_000_000);
    child.kill(signal);
    await ended;
    return { cwd, part: part() };
  }

  function expectComplete(cwd: string): void {
    expect(readdirSync(cwd).filter((name) => name !== '.cairn')).toEqual(['big']);
    expect(digestBlob(readFileSync(join(cwd, 'big')))).toEqual(digestBlob(content));
  }

  it.each([
    ['checkout large .', 'SIGINT'],
    ['checkout large .', 'SIGKILL'],
    ['file get folder/big -o big', 'SIGINT'],
    ['file get -r folder -o .', 'SIGKILL'],
    ['get --file MANIFEST -o big', 'SIGINT'],
  ] as const)('of %s continues after %s, and is not synced', async (line, signal) => {
    const args = line.replace('MANIFEST', manifest).split(' ');
    const { cwd, part } = await interrupt(args, signal);
    const { ino, size } = statSync(part);
    expect(await client.sync(cwd)).toMatchObject({ files: 0 });
    const { code, stdout } = await runCairn([...args, '--json'], { server: served.url, cwd });
    expect([code, statSync(join(cwd, 'big')).ino]).toEqual([0, ino]);
    if (!/ -r |--file/.test(line)) expect(JSON.parse(stdout).transfer.reusedBytes).toBe(size);
    expectComplete(cwd);
  });

  it.each([100, 9_000_000])('starts again if its file has %i wrong bytes', async (length) => {
    const { cwd, part } = await interrupt(['file', 'get', 'folder/big', '-o', 'big'], 'SIGINT');
    writeFileSync(part, new Uint8Array(length));
    await (await client.files()).download('folder/big', { to: pathToFileURL(join(cwd, 'big')) });
    expectComplete(cwd);
  });
});

describe('a repeated checkout', () => {
  async function checkedOut() {
    const [source, copy] = [await jobWith({ a: 'right', b: random.bytes(100_000) }), realpathSync(await jobWith())];
    await client.sync(source, { name: 'trusted' });
    await client.checkout('trusted', copy);
    return { source, copy, record: () => StatCache.read(checkoutRecordPath(copy), copy) };
  }

  it('does not read a file whose attributes are unchanged, unlike verify and --no-cache', async () => {
    const { copy, record } = await checkedOut();
    expect(record()?.count).toBe(Number.isFinite(writeDelay(copy)) ? 2 : undefined);
    const item = { kind: 'file', path: 'a', digest: digestBlob('right'), executable: false, readonly: false } as const;
    // Like damage on the disk, which changes no attribute.
    writeFileSync(join(copy, 'a'), 'wrong');
    const entries = [{ item, stats: statFile(join(copy, 'a')), isReliable: true }];
    writeStatCache(checkoutRecordPath(copy), { directory: copy, tree: undefined, entries });
    rmSync(join(copy, 'b'));
    for (const written of [1, 0]) expect(await client.checkout('trusted', copy)).toMatchObject({ written });
    expect(await cairn('verify', 'trusted', copy)).toMatchObject({ code: 1 });
    await cairn('checkout', 'trusted', copy, '--no-cache', '--force');
    expect(readFileSync(join(copy, 'a'), 'utf8')).toBe('right');
  });

  it('notices an edit and a new version that keep the size', async () => {
    const { source, copy } = await checkedOut();
    writeFileSync(join(copy, 'b'), random.bytes(100_000));
    writeFileSync(join(source, 'a'), 'newer');
    await client.sync(source, { name: 'trusted' });
    await client.checkout('trusted', copy, { force: true });
    expect(await snapshot(copy)).toEqual(await snapshot(source));
  });
});
