// A team changes a data set folder by folder, sees its mistakes before it publishes them, and reads why each version exists.

import { chmodSync, cpSync, mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { formatTime } from '../../src/base/clock.js';
import { formatHash, withheldHash } from '../../src/base/digest.js';
import type { CairnClient } from '../../src/client/client.js';
import { checkoutRecordPath, StatCache } from '../../src/client/sync/stat-cache.js';
import { startTeams, type Teams } from '../support/access/teams.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { startTestServer } from '../support/servers/tiers.js';

const work = suiteDirectory('data-set-folders');
let teams: Teams;
let client: CairnClient;
const cairn = (...args: string[]) => runCairn([...args, '--token', teams.root.token!], { server: teams.url });
const latestOf = async (name: string) => (await client.namedTrees()).find(name);
const pathsOf = async (name: string) => (await cairn('diff', 'empty', name)).stdout.match(/(?<=^A ).*/gm) ?? [];

/** Stores the files as a name, and returns their directory. */
async function publish(name: string, files: Readonly<Record<string, string>>, exclude?: string[]): Promise<string> {
  const directory = await jobWith(files);
  await client.sync(directory, { name, exclude });
  return directory;
}

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(work, 'cache'));
  teams = await startTeams(join(work, 'data'));
  ({ client } = teams.root);
  mkdirSync(join(work, 'empty'));
  await client.sync(join(work, 'empty'), { name: 'empty' });
});
afterEach(() => void vi.restoreAllMocks());
afterAll(async () => {
  vi.unstubAllEnvs();
  await teams.close();
});

describe('a sync into a folder', () => {
  it('gives the tree of a whole sync, and keeps the links, modes and exclusions of the rest', async () => {
    const whole = await jobWith({ 'run.sh': '', '.env': '', '2026/01/a': 'a', '2026/02/old': 'old' });
    chmodSync(join(whole, 'run.sh'), 0o755);
    symlinkSync('2026/01', join(whole, 'first'));
    await client.sync(whole, { name: 'sales', exclude: ['.env'] });
    const month = await jobWith({ b: 'b' });
    symlinkSync('../01/a', join(month, 'before'));
    const { code, stdout, stderr } = await cairn('sync', month, '--name', 'sales', '--into', './2026/02/');
    expect([code, stderr]).toEqual([0, expect.stringMatching(/^removed 2026\/02\/old\n.*as sales@2\n$/)]);
    rmSync(join(whole, '2026/02'), { recursive: true });
    cpSync(month, join(whole, '2026/02'), { recursive: true, verbatimSymlinks: true });
    expect(stdout.trim()).toBe(formatHash((await client.sync(whole, { exclude: ['.env'] })).tree));
    expect((await latestOf('sales')).omissions?.patterns).toEqual(['.env']);
    expect(await client.sync(month, { name: 'sales', into: '2026/02' })).toMatchObject({ version: 2, removed: 0 });
  });

  it('loses no folder of concurrent jobs, under a keep rule and GC', async () => {
    await (await client.access()).setNamespace({ namespace: 'daily', keep: { last: 1 } });
    const days = Array.from({ length: 12 }, (_, day) => `${10 + day}`);
    const job = async (into: string, at: number) =>
      client.sync(await jobWith({ rows: into }), { name: 'daily/set', into, ifUnmoved: at % 2 === 0 });
    const first = await jobWith({ rows: 'first' });
    const options = { name: 'daily/set', into: days[0], ifUnmoved: true };
    await client.sync(first, options);
    await Promise.all([...days.slice(1).map(job), cairn('gc')]);
    await teams.runTasks(60);
    await cairn('gc');
    await expect(latestOf('daily/set@1')).rejects.toMatchObject({ code: 'not_found' });
    writeFileSync(join(first, 'rows'), 'corrected');
    await client.sync(first, options);
    expect(await pathsOf('daily/set')).toEqual(days.map((day) => `${day}/rows`));
    expect(await client.checkTree((await latestOf('daily/set')).tree, { asParts: true })).toMatchObject({
      complete: true,
    });
  });

  it('tells a caller that may only write nothing of the rest', async () => {
    await publish('inbox/set', { secret: 'secret', 'day/old': 'old' }, ['hidden']);
    const writer = (await teams.scoped({ inbox: ['write'] })).client;
    const options = { name: 'inbox/set', into: 'day', message: 'mine' };
    const synced = await writer.sync(await jobWith({ new: 'new' }), options);
    expect(synced).toMatchObject({ version: 2, tree: withheldHash, removed: 0, removedPaths: [] });
    const edited = await (await writer.namedTrees()).removePath('inbox/set', 'day');
    expect(edited).toMatchObject({ version: 3, tree: withheldHash, itemCount: 0, fileBytes: 0, removed: 0 });
    expect(edited.omissions).toBeUndefined();
    expect(await (await writer.namedTrees()).removePath('inbox/set', 'absent')).toMatchObject({
      version: 4,
      isAdded: true,
    });
    await expect(writer.sync(await jobWith(), { ...options, maxRemoved: 9 })).rejects.toMatchObject({
      code: 'permission_denied',
    });
    expect(await pathsOf('inbox/set')).toEqual(['secret']);
  });

  it('refuses a bad path, and changes nothing', async () => {
    const directory = await publish('paths', { file: '' });
    for (const into of ['', '/a', '../a', 'a//b', '.'])
      expect(await cairn('sync', directory, '--name', 'paths', '--into', into), into).toMatchObject({ code: 2 });
    expect(await cairn('sync', directory, '--into', 'a')).toMatchObject({ code: 2 });
    expect((await cairn('sync', directory, '--name', 'paths', '--into', 'file/a')).stderr).toContain(
      '"file" is a file',
    );
    await expect(
      client.sync(await jobWith(), { name: 'paths', into: 'file', replace: true, maxRemoved: 0 }),
    ).rejects.toThrow('remove 1');
    expect(await latestOf('paths')).toMatchObject({ version: 1 });
  });

  it('is refused without its folder', async () => {
    await publish('mixed', { 'a/1': '', 'b/1': '' });
    const folder = await jobWith({ 2: '' });
    await client.sync(folder, { name: 'mixed', into: 'a' });
    for (const flags of [[], ['--dry-run'], ['--if-unmoved']]) {
      const refusal = { code: 1, stderr: expect.stringContaining('pass --into a') };
      expect(await cairn('sync', folder, '--name', 'mixed', ...flags)).toMatchObject(refusal);
    }
  });

  it('with ifUnmoved, is refused only by a change of its own folder', async () => {
    const [ann, bob] = [await jobWith({ ann: '' }), await jobWith({ bob: '' })];
    const options = { name: 'unmoved', ifUnmoved: true, onWarning: vi.fn() };
    await client.sync(ann, { ...options, into: 'a' });
    await expect(client.sync(bob, { ...options, into: 'a' })).rejects.toThrow('no checkout or sync of it');
    await client.sync(bob, { ...options, into: 'b' });
    writeFileSync(join(ann, 'more'), '');
    expect(await client.sync(ann, { ...options, into: 'a' })).toMatchObject({ version: 3 });
    expect(options.onWarning).not.toHaveBeenCalled();
    await client.sync(await jobWith(), { name: 'unmoved', into: 'a', replace: true });
    await expect(client.sync(ann, { ...options, into: 'a' })).rejects.toThrow('unmoved@4 has changes to ann, more');
  });
});

it('does not take a new name with the same number for unmoved', async () => {
  const directory = await publish('again', { a: '' });
  await cairn('trees', 'rm', 'again');
  const sync = () => client.sync(directory, { name: 'again', ifUnmoved: true });
  await expect(sync()).rejects.toThrow('does not exist');
  await publish('again', { b: '' });
  await expect(sync()).rejects.toThrow('has changes');
  const update = () => client.checkout('again', directory, { update: true });
  await expect(update()).rejects.toThrow('may have the only copy');
  await client.checkout('again', directory);
  await update();
  await sync();
  expect(await pathsOf('again')).toEqual(['a', 'b']);
});

it('replaces a damaged version by a snapshot, and previews that', async () => {
  const directory = await publish('damaged', { lost: 'lost' });
  await client.delete([(await latestOf('damaged')).tree], { force: true });
  writeFileSync(join(directory, 'new'), '');
  expect(await cairn('sync', directory, '--name', 'damaged', '--dry-run')).toMatchObject({ code: 0 });
  await (await client.files()).upload('repair/a', Buffer.from('a'));
  expect(await (await client.files()).snapshot('repair/', 'damaged')).toMatchObject({ version: 2 });
});

it('snapshots a stored folder into a version, and removes a path', async () => {
  await publish('snap', { 'kept/a': '', 'day/old': '' });
  await (await client.files()).upload('drop/new', Buffer.from('new'));
  const snapshot = (...flags: string[]) => cairn('file', 'snapshot', 'drop', 'snap', '--into', 'day', ...flags);
  expect(await snapshot('--if-version', '7')).toMatchObject({ code: 1 });
  expect(await snapshot('--if-version', '1', '--message', 'why')).toMatchObject({
    code: 0,
    stderr: 'removed day/old\n',
  });
  expect(await latestOf('snap')).toMatchObject({ version: 2, message: 'why' });
  expect(await cairn('trees', 'rm-path', 'snap', 'kept/')).toMatchObject({ code: 0, stderr: 'removed kept/a\n' });
  expect(await cairn('trees', 'rm-path', 'snap', 'kept')).toMatchObject({ code: 3 });
  expect(await pathsOf('snap')).toEqual(['day/new']);
});

describe('a mistake', () => {
  it('shows in the list of changes, in a dry run, and to a limit of removals', async () => {
    const directory = await publish('careful', { a: '', b: '', c: '' });
    expect(await cairn('changes', directory)).toMatchObject({ code: 0, stdout: '' });
    for (const name of ['a', 'b']) rmSync(join(directory, name));
    for (const name of ['c', 'd']) writeFileSync(join(directory, name), 'new');
    expect(await cairn('changes', directory)).toMatchObject({ code: 1, stdout: 'D a\nD b\nM c\nA d\n' });
    expect((await cairn('changes', await jobWith())).stderr).toContain('give the tree');
    const sync = (...flags: string[]) => cairn('sync', directory, '--name', 'careful', ...flags);
    expect((await sync('--dry-run')).stderr).toMatch(/would remove a\nwould remove b\n.*remove 2 entries/);
    for (const flags of [[], ['--dry-run']])
      expect(await sync('--max-removed', '1', ...flags)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('at most 1'),
      });
    expect(await sync('--max-removed', '2')).toMatchObject({ code: 0, stderr: expect.stringContaining('careful@2') });
  });

  it('fails a dry run that would publish what was excluded', async () => {
    const directory = await publish('exposed', { '.env': 'key', a: '' }, ['.env']);
    for (const each of [directory, await jobWith({ '.env': '' })])
      expect(await cairn('sync', each, '--name', 'exposed', '--dry-run')).toMatchObject({
        code: 1,
        stderr: expect.stringContaining('.env was excluded from exposed@1'),
      });
    expect(await cairn('sync', directory, '--name', 'exposed', '--exclude', '.e*')).toMatchObject({ code: 0 });
  });

  it('stays a partial checkout after a copy under another name', async () => {
    await publish('partial', { a: '', b: '' });
    const copy = await jobWith();
    await client.checkout('partial', copy, { exclude: ['b'] });
    await client.sync(copy, { name: 'partial copy' });
    await expect(client.sync(copy, { name: 'partial' })).rejects.toThrow('changes to b');
  });
});

describe('.cairnignore', () => {
  it('applies to every sync, also into a folder, and is stored', async () => {
    const directory = await jobWith({
      '.cairnignore': '\uFEFF.env\r\n*.tmp\r\n/scratch\r\n',
      '.env': '',
      'a.tmp': '',
      'b.tmp': '',
    });
    expect((await cairn('sync', directory, '--name', 'ignoring', '--exclude', '!b.tmp')).stderr).not.toContain(
      'warning',
    );
    const day = await jobWith({ '.cairnignore': 'own', '.env': '', own: '', rows: '' });
    await client.sync(day, { name: 'ignoring', into: 'day' });
    expect(await pathsOf('ignoring')).toEqual(['.cairnignore', 'b.tmp', 'day/.cairnignore', 'day/rows']);
    await expect(client.sync(day, { name: 'ignoring', into: 'scratch' })).rejects.toThrow('excludes scratch');
  });

  it('is refused by name if it is not UTF-8', async () => {
    const directory = await jobWith({ '.cairnignore': Buffer.from('\uFEFF.env', 'utf16le'), '.env': '' });
    await expect(client.sync(directory)).rejects.toThrow('.cairnignore is not UTF-8');
  });
});

it('reads only the changed files in the first sync after a checkout', async () => {
  await publish('fetched', { a: 'a', b: 'b', c: 'c' });
  const copy = await jobWith();
  // A checkout records a file once its timestamps would show a write.
  const isRecorded = async () => {
    await client.checkout('fetched', copy);
    const record = StatCache.read(checkoutRecordPath(realpathSync(copy)), realpathSync(copy));
    return record?.count === 3;
  };
  await expect.poll(isRecorded).toBe(true);
  writeFileSync(join(copy, 'b'), 'B');
  const synced = await client.sync(copy, { name: 'fetched' });
  expect(synced).toMatchObject({ filesRead: 1, files: 3, tree: (await client.sync(copy, { cache: false })).tree });
});

describe('the history', () => {
  it('shows who changed a path, and why', async () => {
    const message = 'Fix the\nlabels \u001b[2J<b>';
    await cairn('sync', await jobWith({ 'a/1': '', 'a-b': '' }), '--name', 'why', '--message', 'First');
    await cairn('sync', await jobWith({ 1: '' }), '--name', 'why', '--into', 'b', '--message', message);
    await cairn('trees', 'set', 'why', 'why@1', '--message', 'Roll back');
    const log = async (...path: string[]) =>
      (await cairn('trees', 'log', 'why', ...path)).stdout
        .trim()
        .split('\n')
        .map((line) => line.split('\t'));
    const rows = [
      ['why@3', 'Roll back'],
      ['why@2', JSON.stringify(message)],
      ['why@1', 'First'],
    ].map(([name, text]) => [name, expect.any(String), expect.stringContaining('root'), text]);
    expect([await log(), await log('a'), await log('b/1')]).toEqual([rows, rows.slice(2), rows.slice(0, 2)]);
    expect(await cairn('trees', 'log', 'why', 'c')).toMatchObject({ code: 3 });
    expect((await cairn('trees', 'ls', 'why')).stdout.split('\n')[0]!.split('\t')).toHaveLength(5);
    expect((await cairn('trees', 'set', 'why', 'why@1', '--message', 'Again')).stderr).toContain('not stored');
    expect(await cairn('trees', 'set', 'why', 'why@2', '--message', 'é'.repeat(2049))).toMatchObject({ code: 2 });
  });

  it('blames nobody for a change whose previous version is gone', async () => {
    for (const [at, into] of ['a', 'b', 'a', 'c', 'a'].entries())
      await client.sync(await jobWith({ file: `${at}` }), { name: 'blame', into, message: `Job ${into}` });
    await cairn('trees', 'rm', 'blame@1', 'blame@3');
    const log = async (...flags: string[]) =>
      (await cairn('trees', 'log', 'blame', 'a', ...flags)).stdout.trim().split('\n');
    expect((await log()).map((line) => line.split('\t').toSpliced(1, 1))).toEqual([
      ['blame@5', expect.stringContaining('root'), 'Job a'],
      ['blame@4', '-', '(at or before this version)'],
      ['blame@2', '-', '(at or before this version)'],
    ]);
    const { atOrBefore, host, writer, message } = JSON.parse((await log('--json'))[1]!);
    expect([atOrBefore, host, writer, message]).toEqual([true, '', undefined, undefined]);
  });

  it('keeps a message in a backup', async () => {
    await client.sync(await jobWith({ a: '' }), { name: 'saved', message: 'For the paper' });
    const repository = join(work, 'backup');
    await cairn('backup', repository);
    await cairn('trees', 'rm', 'saved');
    await cairn('restore', repository, 'tree:saved');
    expect(await latestOf('saved')).toMatchObject({ message: 'For the paper' });
  });

  it('keeps a message in a move to another server', async () => {
    const [from, to] = [await startTestServer({}), await startTestServer({})];
    await from.client().sync(await jobWith({ a: '' }), { name: 'moved', into: 'day', message: 'Why' });
    expect(await runCairn(['move', to.url], { server: from.url })).toMatchObject({ code: 0 });
    expect(await (await to.client().namedTrees()).find('moved')).toMatchObject({ message: 'Why' });
  });

  it('fails for a date whose version is removed', async () => {
    onTestFinished(() => void vi.useRealTimers());
    const [today, day] = [Date.now(), 24 * 3600 * 1000];
    for (const [a, daysAgo] of [
      ['1', 3],
      ['2', 2],
      ['3', 0],
    ] as const) {
      vi.setSystemTime(today - daysAgo * day);
      await publish('dated', { a });
    }
    const cat = () => cairn('cat', `dated@${formatTime(today - day).slice(0, 10)}`, 'a');
    expect(await cat()).toMatchObject({ stdout: '2', stderr: '' });
    await cairn('trees', 'rm', 'dated@2');
    expect(await cat()).toMatchObject({
      code: 3,
      stdout: '',
      stderr: expect.stringMatching(/dated@1 .* and dated@3 /),
    });
  });

  it('says that a pin is no tag', async () => {
    for (const a of ['1', '2']) await publish('pinned', { a });
    const digest = formatHash((await latestOf('pinned@1')).tree);
    await cairn('pin', 'add', 'paper', 'pinned@1');
    expect((await cairn('trees', 'prune', 'pinned', '--keep-last', '1')).stderr).toContain(digest);
    expect(await cairn('ls', 'paper')).toMatchObject({ code: 3, stderr: expect.stringContaining(digest) });
  });
});
