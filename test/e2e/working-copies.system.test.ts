// A working copy knows its base, and the plain commands lose nobody's work. data-set-model/ combines these cases at random.

import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, realpathSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createRouterTransport } from '@connectrpc/connect';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { type CairnClient, digestBlob } from '../../src/client/client.js';
import { unreadable } from '../../src/client/local/file-chunks.js';
import { statFile } from '../../src/client/local/file-stats.js';
import { NamedTreeClient } from '../../src/client/services/named-tree-client.js';
import { checkoutRecordPath, statCachePath, writeStatCache } from '../../src/client/sync/stat-cache.js';
import { SyncReader } from '../../src/client/sync/sync-reader.js';
import { ClusterService } from '../../src/gen/cairn/v1/cluster_service_pb.js';
import { TreeService } from '../../src/gen/cairn/v1/tree_service_pb.js';
import { startTeams, type Teams } from '../support/access/teams.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { snapshot } from '../support/disk/file-tree.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

type Files = Readonly<Record<string, string>>;

const work = suiteDirectory('working-copies');
let teams: Teams;
let client: CairnClient;
/** A caller that may only write. */
let writer: CairnClient;
let name = '';
let count = 0;
const cairn = (...args: string[]) => runCairn([...args, '--token', teams.root.token!], { server: teams.url });
const unseen = { code: 'failed_precondition', reason: 'unseen_changes' };
const shrinks = { code: 'failed_precondition', reason: 'shrinks' };

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(work, 'cache'));
  teams = await startTeams(join(work, 'data'));
  ({ client } = teams.root);
  writer = (await teams.scoped({ team: ['write'] })).client;
});
beforeEach(() => {
  name = `team/set-${++count}`;
});
afterEach(() => void vi.restoreAllMocks());
afterAll(async () => {
  vi.unstubAllEnvs();
  await teams.close();
});

function write(directory: string, files: Files): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
}

async function read(directory: string): Promise<Files> {
  return Object.fromEntries(
    Object.entries(await snapshot(directory)).map(([path, it]) => [path, it.replace(/^\d+ /, '')]),
  );
}

/** Syncs a new directory, as a job in a fresh container does. */
const job = async (files: Files, options: Parameters<CairnClient['sync']>[1] = {}, by = client) =>
  by.sync(await jobWith(files), { name, ...options });

async function checkedOut(path?: string, reference = name): Promise<string> {
  const directory = realpathSync(await jobWith());
  await client.checkout(reference, directory, { path });
  return directory;
}

const latest = async () => read(await checkedOut());
const numbered = (total: number, prefix = 'part', text = 'rows') =>
  Object.fromEntries(Array.from({ length: total }, (_, index) => [`${prefix}-${index}`, text]));

describe('the base', () => {
  it('is the last checkout, whatever name that had', async () => {
    await job({ orders: 'wrong' });
    await cairn('trees', 'set', `${name}-paper`, name);
    await job({ orders: 'corrected', more: 'more' });
    const directory = await checkedOut();
    await client.checkout(`${name}-paper`, directory);
    await client.checkout(name, directory, { update: true });
    expect(await read(directory)).toEqual({ orders: 'corrected', more: 'more' });
  });

  it('moves with the directory, is copied with it, and needs nothing from the cache', async () => {
    await job({ a: '1', b: '1', gone: '1' });
    const first = await checkedOut();
    const [moved, copy] = [`${first}-moved`, `${first}-copy`];
    write(first, { a: 'mine' });
    cpSync(first, copy, { recursive: true });
    renameSync(first, moved);
    rmSync(join(work, 'cache'), { recursive: true });
    await job({ a: '1', b: '2' });
    for (const directory of [moved, copy]) {
      expect(await cairn('changes', directory)).toMatchObject({ stdout: 'M a\n' });
      await client.checkout(name, directory, { update: true });
      expect(await read(directory)).toEqual({ a: 'mine', b: '2' });
    }
    mkdirSync(first);
    write(first, { log: '' });
    await expect(client.checkout(name, first, { update: true })).rejects.toThrow('no checkout or named sync');
  });

  it('holds for a subfolder', async () => {
    await job({ 'labels/a': '1', 'labels-old': '1', 'images/a': '1', '.cairnignore': '*.tmp' });
    const directory = await checkedOut();
    const labels = join(directory, 'labels');
    write(directory, { 'labels/a': 'mine', 'labels/b.tmp': '', 'images/a': 'mine' });
    expect(await cairn('changes', labels)).toMatchObject({ stdout: 'M labels/a\n' });
    await expect(client.sync(labels, { name })).rejects.toThrow('--into labels');
    await client.sync(labels, { name, into: 'labels' });
    expect(await cairn('changes', directory)).toMatchObject({ stdout: 'M images/a\n' });
    await job({ a: 'mine', c: 'theirs' }, { into: 'labels' });
    await expect(client.sync(labels, { name, into: 'labels' })).rejects.toMatchObject(unseen);
    await client.checkout(name, labels, { update: true });
    expect(existsSync(join(labels, '.cairn'))).toBe(false);
    await client.sync(directory, { name });
    expect(await latest()).toMatchObject({ 'labels/a': 'mine', 'labels/c': 'theirs', 'images/a': 'mine' });
  });

  it('claims nothing else when a subfolder is synced, fetched again, emptied or copied', async () => {
    await job({ 'day/a': '1', 'day.txt': '1', 'other/a': '1' });
    const directory = await checkedOut();
    const day = join(directory, 'day');
    await job({ a: 'theirs' }, { into: 'other' });
    await client.sync(day, { name, into: 'day' });
    await expect(client.sync(directory, { name })).rejects.toMatchObject(unseen);
    await job({ x: 'for a while' }, { into: 'day' });
    rmSync(day, { recursive: true });
    await client.checkout(name, day, { path: 'day' });
    await client.sync(day, { name: `${name}-copy` });
    await job({}, { into: 'day', replace: true });
    await expect(client.sync(day, { name, into: 'day' })).rejects.toMatchObject(unseen);
    await client.checkout(name, day, { update: true });
    expect(await cairn('changes', directory)).toMatchObject({ code: 0 });
    await client.checkout(name, directory, { update: true });
    expect(await read(directory)).toEqual({ day: 'directory', 'day.txt': '1', 'other/a': 'theirs' });
  });

  it('is worth nothing in the history of another server', async () => {
    await job({ a: '1' }, { into: 'edited' });
    const [names, tree] = [await client.namedTrees(), await uploadTree(client, { b: '1' })];
    await expect(names.replace(name, '', tree, { baseVersion: 50 })).rejects.toMatchObject(unseen);
  });

  it('leaves a subfolder under the ignore files above it after it was synced elsewhere', async () => {
    await job({ '.cairnignore': '.env' });
    const day = join(await checkedOut(), 'day');
    write(day, { '.env': 'key', rows: '1' });
    for (const _ of [1, 2]) expect(await client.sync(day, { name: `${name}-day` })).toMatchObject({ files: 1 });
  });

  it('is not published, is ignored by git, and is left out of an export', async () => {
    const source = await jobWith({ a: '1' });
    for (const _ of [1, 2]) expect(await client.sync(source, { name })).toMatchObject({ version: 1, files: 1 });
    execFileSync('git', ['init', '-q', source]);
    expect(execFileSync('git', ['-C', source, 'status', '--porcelain', '-uall'], { encoding: 'utf8' })).toBe('?? a\n');
    const exported = await jobWith();
    expect(await cairn('checkout', name, exported, '--export')).toMatchObject({ code: 0 });
    expect([await read(exported), existsSync(join(exported, '.cairn'))]).toEqual([{ a: '1' }, false]);
  });

  it('cannot come from a tree, or lead out of the directory', async () => {
    const [planted, directory, outside] = [
      await uploadTree(client, { 'a/.cairn/base': '{}' }),
      await jobWith(),
      await jobWith(),
    ];
    await expect(client.checkout(planted, directory)).rejects.toThrow('--export');
    expect(await client.checkout(planted, directory, { export: true })).toMatchObject({ written: 1 });
    await job({ b: '1' });
    symlinkSync(outside, join(directory, '.cairn'));
    await expect(client.checkout(name, directory)).rejects.toThrow('is not a directory');
    expect([await snapshot(outside), existsSync(join(directory, 'b'))]).toEqual([{}, false]);
  });

  it.each(['', '{"format":2,"folder":""}\n', 'null\n'])('is refused by name if it is %j', async (text) => {
    await job({ a: '1' });
    const directory = await checkedOut();
    write(directory, { '.cairn/base': text });
    await expect(client.sync(directory, { name })).rejects.toThrow('.cairn/base is damaged');
  });

  it.each([true, false])('comes from the cache of 0.11.0 only if that describes this disk: %s', async (isSameDisk) => {
    const { tree } = await job({ a: '1', b: '1' });
    const [directory, other] = [realpathSync(await jobWith({ a: '1', b: 'mine' })), await jobWith({ a: '1' })];
    const entries = ['a', 'b'].map((path) => ({
      item: { kind: 'file', path, digest: digestBlob('1'), executable: false, readonly: false } as const,
      stats: path === 'a' ? statFile(join(isSameDisk ? directory : other, path)) : undefined,
      isReliable: path === 'a',
    }));
    writeStatCache(checkoutRecordPath(directory), { directory, tree, entries });
    const origin = { isPartial: false, versions: [[name, 1, '', { tree: hashHex(tree) }]] };
    write('/', { [statCachePath(directory).replace(/memory$/, 'origin')]: JSON.stringify(origin) });
    await job({ a: '2', b: '1' });
    await client
      .checkout(name, directory, { update: true })
      .catch((error) => expect(`${error}`).toContain('cannot tell'));
    expect(await read(directory)).toEqual({ a: isSameDisk ? '2' : '1', b: 'mine' });
  });
});

describe('a plain checkout', () => {
  it('removes the unchanged files of its base, and keeps local files and those of other names', async () => {
    await job({ 'old/part-0': '10', 'part-1': '20' });
    await job({ 'run.sh': '', 'lib/old': '' }, { name: `${name}-tools` });
    const directory = await checkedOut(undefined, `${name}-tools`);
    await client.checkout(name, directory);
    write(directory, { notes: 'mine' });
    await job({ merged: '30' });
    await job({ 'run.sh': '' }, { name: `${name}-tools` });
    expect(await client.checkout(name, directory)).toMatchObject({ removed: 2 });
    expect(await read(directory)).toEqual({ merged: '30', notes: 'mine', 'run.sh': '', 'lib/old': '' });
    await client.checkout(`${name}-tools`, directory);
    expect(await read(directory)).toEqual({ merged: '30', notes: 'mine', 'run.sh': '' });
  });

  it('takes an edited file that the version has removed for a conflict', async () => {
    await job({ a: '1', b: '1' });
    const directory = await checkedOut();
    write(directory, { b: 'mine' });
    await job({ a: '1' });
    await expect(client.checkout(name, directory)).rejects.toThrow('b was not replaced');
    await expect(client.sync(directory, { name })).rejects.toMatchObject(unseen);
    await client.checkout(name, directory, { force: true });
    expect(await read(directory)).toEqual({ a: '1' });
  });

  it('lets no file of one day into the next, and an update switches the day', async () => {
    await job({ 'mon/1': 'mon', 'tue/2': 'tue' });
    const day = await checkedOut('mon');
    await client.checkout(name, day, { path: 'tue' });
    await expect(client.sync(day, { name, into: 'tue' })).rejects.toMatchObject(unseen);
    await client.checkout(name, day, { update: true });
    expect(await read(day)).toEqual({ 2: 'tue' });
    await expect(client.sync(day, { name, into: 'mon' })).rejects.toMatchObject(unseen);
    expect(await client.sync(day, { name, into: 'wed' })).toMatchObject({ version: 2 });
  });

  it('keeps the only copy of a version that the name has lost', async () => {
    await job({ a: '1' });
    const directory = await jobWith({ a: '2', b: '2' });
    await client.sync(directory, { name });
    await (await client.namedTrees()).delete(`${name}@2`);
    await expect(client.checkout(name, directory)).rejects.toThrow('a was not replaced');
    expect(await read(directory)).toEqual({ a: '2', b: '2' });
  });
});

it('an update takes a folder that has vanished for empty', async () => {
  await job({ 'old/a': '1', 'old/b': '1' });
  const directory = await checkedOut('old');
  write(directory, { a: 'mine' });
  await job({ 'new/a': '1', 'new/b': '1' });
  await expect(client.checkout(name, directory, { update: true })).rejects.toThrow('both sides');
  expect(await read(directory)).toEqual({ a: 'mine' });
});

it('an update of a subfolder that the version lacks fails only if the base lacks it too', async () => {
  await job({ a: '1', 'old/a': '1' });
  const directory = await checkedOut();
  write(directory, { 'new/b': 'mine' });
  await expect(client.checkout(name, join(directory, 'new'), { update: true })).rejects.toThrow('has no folder new');
  expect(await client.sync(directory, { name })).toMatchObject({ version: 2 });
  await (await client.namedTrees()).removePath(name, 'old');
  for (const _ of [1, 2]) await client.checkout(name, join(directory, 'old'), { update: true });
  expect(await read(join(directory, 'old'))).toEqual({});
});

it('a sync names the link that the checkout of its folder has skipped', async () => {
  const source = await jobWith({ 'images/a': '1', 'labels/a': '1' });
  symlinkSync('../images', join(source, 'labels/pictures'));
  await client.sync(source, { name });
  const labels = await checkedOut('labels');
  const sync = () => client.sync(labels, { name, into: 'labels' });
  await expect(sync()).rejects.toThrow('lacks the link pictures');
  write(source, { 'labels/a': 'theirs' });
  await client.sync(source, { name });
  await expect(sync()).rejects.toThrow('has changes to a that');
});

describe.each(['reads', 'only writes'])('for a caller that %s, the server', (rights) => {
  const by = () => (rights === 'reads' ? client : writer);

  it('refuses a whole tree after an edit that its directory has not seen', async () => {
    const ann = await jobWith({ january: '1' });
    await by().sync(ann, { name });
    const bob = await checkedOut();
    write(bob, { february: '2' });
    await by().sync(bob, { name });
    write(ann, { march: '3' });
    await expect(by().sync(ann, { name })).rejects.toMatchObject(unseen);
    await expect(job({ other: '' }, {}, by())).rejects.toMatchObject(unseen);
    await job({ stated: '' }, { expectedVersion: 2 }, by());
    await expect(job({ other: '' }, {}, by())).rejects.toMatchObject(unseen);
    await by().sync(ann, { name, replace: true });
    expect(await job({ other: '' }, {}, by())).toMatchObject({ version: 5 });
  });

  it('refuses an edit of a folder that has changed, and only that', async () => {
    await job({ 'labels/a': '1' });
    const [ann, bob] = [await checkedOut('labels'), await checkedOut('labels')];
    await job({ rows: '' }, { into: 'day' });
    for (const directory of [ann, bob]) write(directory, { a: directory });
    for (const _ of [1, 2]) await by().sync(ann, { name, into: 'labels' });
    await expect(by().sync(bob, { name, into: 'labels' })).rejects.toMatchObject(unseen);
    expect(await latest()).toEqual({ 'labels/a': ann, 'day/rows': '' });
  });

  it.each<[string, Files, Files, boolean]>([
    ['no file', { a: '' }, {}, true],
    ['only an ignore file', { a: '' }, { '.cairnignore': 'x' }, true],
    ['less than half, of eleven fewer', numbered(21), numbered(10), true],
    ['half', numbered(20), numbered(10), false],
    ['nine fewer', numbered(10), numbered(1), false],
    ['all rows in one file', numbered(30), { all: 'rows'.repeat(30) }, false],
    ['other names', numbered(30), numbered(30, 'next'), false],
    ['nothing, as before', { '.cairnignore': 'x' }, {}, false],
  ])('judges a version with %s', async (_, before, after, isRefused) => {
    for (const into of [undefined, 'day']) {
      const options = { name: `${name}-${into}`, into };
      await job(before, options, by());
      const error = await job(after, options, by()).then(
        () => undefined,
        (failure: Error) => failure,
      );
      expect(error).toEqual(isRefused ? expect.objectContaining(shrinks) : undefined);
      if (isRefused) expect(/\d+ bytes/.test(error!.message)).toBe(rights === 'reads');
      await job(after, { ...options, replace: true }, by());
    }
  });

  it('protects the edits that a rollback keeps or brings back', async () => {
    const stale = await jobWith({ readme: '1' });
    await by().sync(stale, { name });
    await job({ rows: '' }, { into: 'day' });
    await job({ wrong: '' }, { replace: true });
    expect(await cairn('trees', 'set', name, `${name}@2`)).toMatchObject({ code: 0 });
    await expect(by().sync(stale, { name })).rejects.toMatchObject(unseen);
    await expect(job({ rows: '' }, {}, by())).rejects.toThrow('--into FOLDER');
  });

  it('protects the edits after a rollback to a tag whose version was removed', async () => {
    const stale = await jobWith({ readme: '1' });
    await by().sync(stale, { name });
    await job({ rows: '' }, { into: 'day' });
    expect(await cairn('trees', 'set', `${name}-tag`, name)).toMatchObject({ code: 0 });
    await job({ wrong: '' }, { into: 'next' });
    await (await client.namedTrees()).delete(`${name}@2`);
    expect(await cairn('trees', 'set', name, `${name}-tag`)).toMatchObject({ code: 0 });
    await expect(by().sync(stale, { name })).rejects.toMatchObject(unseen);
  });

  it('accepts runners that take turns, repeated and parallel jobs, and a job after a rollback', async () => {
    const runners = [await jobWith(), await jobWith()];
    expect(await by().sync(runners[0]!, { name })).toMatchObject({ version: 1, files: 0 });
    for (const turn of [1, 2, 3]) {
      write(runners[turn % 2]!, { app: `${turn}` });
      await by().sync(runners[turn % 2]!, { name });
    }
    await Promise.all(['a', 'b', 'a'].map((into, index) => job({ rows: `${index}` }, { into }, by())));
    expect(await cairn('trees', 'set', name, `${name}@1`)).toMatchObject({ code: 0 });
    await job({ app: 'nightly' }, {}, by());
    expect(await latest()).toEqual({ app: 'nightly' });
  });
});

describe('the guards', () => {
  it.each([true, false])('send no file whose folder has lost its ignore file, with a cache: %s', async (cache) => {
    const directory = await jobWith({ 'day/.cairnignore': 'key', 'day/key': name, 'day/rows': '' });
    await client.sync(directory, { name, cache });
    rmSync(join(directory, 'day/.cairnignore'));
    // A refused sync saves its progress in the cache.
    for (const _ of [1, 2])
      await expect(client.sync(directory, { name, cache })).rejects.toThrow('day/key was excluded');
    expect(await client.missing([digestBlob(name)])).toHaveLength(1);
  });

  it('apply to a snapshot, to a client of 0.11.0 and to a dry run', async () => {
    await job(numbered(30));
    await (await client.files()).upload(`${name}/one`, Buffer.from('1'));
    const refusal = { code: 1, stderr: expect.stringContaining('from 30 entries (120 bytes) to 1 entry') };
    expect(await cairn('file', 'snapshot', name, name)).toMatchObject(refusal);
    expect(await cairn('sync', await jobWith({ one: '1' }), '--name', name, '--dry-run')).toMatchObject(refusal);
    const [names, small] = [await client.namedTrees(), await uploadTree(client, { one: '1' })];
    await expect(names.set(name, small, { host: 'laptop' })).rejects.toMatchObject(shrinks);
    await names.removePath(name, 'part-0');
    await expect(names.set(name, small, { host: 'laptop' })).rejects.toMatchObject(unseen);
    expect(await cairn('file', 'snapshot', name, name, '--replace')).toMatchObject({ code: 0 });
  });

  it('are not entrusted to an older server', async () => {
    const editNamedTree = vi.fn(() => ({ tree: { tree: new Uint8Array(32) } }));
    const transport = createRouterTransport(({ service }) => {
      service(ClusterService, { getTime: () => ({}) });
      service(TreeService, { editNamedTree });
    });
    const replace = (options = {}) => new NamedTreeClient(transport).replace('sales', '', digestBlob('').hash, options);
    await expect(replace()).rejects.toMatchObject({ reason: 'old_server' });
    expect(editNamedTree).not.toHaveBeenCalled();
    await replace({ replace: true });
    expect(editNamedTree).toHaveBeenCalledOnce();
  });
});

describe('a file that a sync cannot read', () => {
  /** Root can read every file, so the reader fails instead. */
  function failToRead(path: string): void {
    const { read: readFiles } = SyncReader.prototype;
    vi.spyOn(SyncReader.prototype, 'read').mockImplementation(async function* (this: SyncReader, ...call) {
      for await (const run of readFiles.apply(this, call)) {
        const error = unreadable(path, Object.assign(new Error('EACCES'), { code: 'EACCES' }));
        yield {
          ...run,
          outcomes: run.outcomes.map((each) => (each.file.absolute.endsWith(path) ? { file: each.file, error } : each)),
        };
      }
    });
  }

  it('keeps its previous content, and otherwise fails the checkouts that cover it', async () => {
    await job({ a: '1', 'd/z': 'previous' });
    failToRead('/z');
    await job({ a: '2', 'd/z': 'unread' }, { onProblem() {} });
    expect(await latest()).toEqual({ a: '2', 'd/z': 'previous' });
    await job({ a: '3', 'e/1': '', 'f/1': '', 'f/z': 'unread' }, { onProblem() {} });
    const directory = await jobWith();
    expect(await cairn('checkout', name, directory)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('lacks f/z'),
    });
    expect(await read(directory)).toEqual({ a: '3', 'e/1': '', 'f/1': '' });
    await client.checkout(name, directory, { exclude: ['/f/z'] });
    await checkedOut('e');
  });

  it('fails the other commands that would pass a part for the whole', async () => {
    failToRead('/z');
    await job({ 'e/1': '', 'f/1': '', 'f/z': 'unread' }, { onProblem() {} });
    const directory = await jobWith({ 'e/1': '', 'f/1': '' });
    const refusal = { code: 1, stderr: expect.stringContaining('lacks f/z') };
    for (const args of [
      ['ls', name],
      ['ls', name, 'f/z'],
      ['verify', name, directory],
      ['trees', 'open', name, name],
    ])
      expect(await cairn(...args), `${args}`).toMatchObject(refusal);
    await expect((await client.files()).openTree(name, `${name}/`)).rejects.toThrow('lacks "f/z"');
    expect(await cairn('ls', name, 'e')).toMatchObject({ code: 0 });
  });

  it('is not a link that leads outside', async () => {
    const directory = await jobWith({ a: '1' });
    symlinkSync('/usr/bin/python', join(directory, 'python'));
    await client.sync(directory, { name, onProblem() {} });
    expect(await latest()).toEqual({ a: '1' });
  });
});
