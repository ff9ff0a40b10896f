// What an ignore file or an earlier pattern excludes stays out of a data set, on every route, and a checkout preserves it.

import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { type CairnClient, digestBlob } from '../../src/client/client.js';
import { startTeams, type Teams } from '../support/access/teams.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { filesOfTree, randomIgnoreCases } from '../support/content/ignore-cases.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { itRandom } from '../support/simulation/it-random.js';

type Files = Readonly<Record<string, string>>;

const work = suiteDirectory('ignore-files');
const refusal = { code: 'failed_precondition', reason: 'excluded_entry' };
let teams: Teams;
let client: CairnClient;
/** It may only write, in the namespace `ml`. */
let writer: CairnClient;

const cairn = (...args: string[]) => runCairn([...args, '--token', teams.root.token!], { server: teams.url });
const filesOf = (name: string) => filesOfTree(client, name);
const latestOf = async (name: string) => (await client.namedTrees()).find(name);

/** Stores the files as a name, and returns their directory. */
async function publish(name: string, files: Files, exclude?: string[]): Promise<string> {
  const directory = await jobWith(files);
  await client.sync(directory, { name, exclude });
  return directory;
}

async function putFiles(prefix: string, files: Files): Promise<void> {
  for (const [path, text] of Object.entries(files))
    expect(
      (await cairn('file', 'put', join(await jobWith({ file: text }), 'file'), '--name', prefix + path)).code,
    ).toBe(0);
}

async function namesBelow(prefix: string): Promise<string[]> {
  const { stdout } = await cairn('file', 'ls', prefix, '--json');
  return stdout.split('\n').flatMap((line) => (line ? [JSON.parse(line).file_name.slice(prefix.length)] : []));
}

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(work, 'cache'));
  teams = await startTeams(join(work, 'data'));
  ({ client } = teams.root);
  writer = (await teams.scoped({ ml: ['write'] })).client;
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await teams.close();
});

describe('ignore files', () => {
  itRandom('leave the files that git lists', 10, async (random) => {
    const { directory, files } = await randomIgnoreCases(random);
    await client.sync(directory, { name: `git ${random.seed}` });
    expect(await filesOf(`git ${random.seed}`)).toEqual(files);
  });

  it('count in the parents only up to the top of the working copy', async () => {
    const outer = await jobWith({ '.cairnignore': 'a', 'top/.cairnignore': 'b\nout/', 'top/out/a': '' });
    const day = join(outer, 'top/day');
    mkdirSync(day);
    for (const name of ['a', 'b']) writeFileSync(join(day, name), '');
    await client.sync(day, { name: 'no top' });
    mkdirSync(join(outer, 'top/.cairn'));
    rmSync(join(day, '.cairn'), { recursive: true, force: true });
    await client.sync(day, { name: 'top' });
    expect([await filesOf('no top'), await filesOf('top')]).toEqual([['a', 'b'], ['a']]);
    for (const folder of ['out', '.cairn'])
      await expect(client.sync(join(outer, 'top', folder))).rejects.toMatchObject(refusal);
  });

  it('of the latest version apply to a folder below them', async () => {
    await publish('nested', { '.cairnignore': 'a', 'year/.cairnignore': 'b\n!a', 'year/day/.cairnignore': 'c' });
    await client.sync(await jobWith({ '.cairnignore': '', a: '', b: '', c: '' }), { name: 'nested', into: 'year/day' });
    expect((await filesOf('nested')).slice(2)).toEqual(['year/day/.cairnignore', 'year/day/a', 'year/day/c']);
  });

  it('apply to `file put -r`', async () => {
    const files = { '.cairnignore': '.env', '.env': '', 'd/.cairnignore': '*.tmp', 'd/a.tmp': '', 'd/b.tmp': '' };
    const directory = await jobWith({ ...files, 'd/.cairn/record': '' });
    expect(await cairn('file', 'put', '-r', directory, '--name', 'put', '--exclude', '!b.tmp')).toMatchObject({
      code: 0,
    });
    expect(await namesBelow('put/')).toEqual(['.cairnignore', 'd/.cairnignore', 'd/b.tmp']);
  });

  it('apply to a snapshot, also those of the version', async () => {
    await putFiles('shot/', { '#early': '', '.cairn/record': '', '.cairnignore': '\\#early', '.env': '', rows: '' });
    await publish('shots', { '.cairnignore': '.env' });
    expect(await cairn('file', 'snapshot', 'shot', 'shots', '--into', 'day')).toMatchObject({ code: 0 });
    expect(await filesOf('shots')).toEqual(['.cairnignore', 'day/.cairnignore', 'day/rows']);
    await publish('patterns', { a: '' }, ['rows']);
    expect((await cairn('file', 'snapshot', 'shot', 'patterns')).stderr).toContain('rows was excluded from patterns');
  });

  it('do not apply to a cache entry, which only lacks .cairn', async () => {
    const cwd = await jobWith({ 'deps/.cairnignore': 'a', 'deps/a': '', 'deps/d/.cairn/record': '' });
    expect(await client.saveCache('ci/deps', ['deps'], { cwd })).toMatchObject({ files: 2 });
  });

  it('are not copied into a version', async () => {
    await publish('short', { '.cairnignore': '.env' }, ['own']);
    await client.sync(await jobWith({ '.cairnignore': 'scratch/' }), { name: 'short', into: 'day' });
    expect((await latestOf('short')).omissions?.patterns).toEqual(['own']);
  });

  it('end their lines as git does in --exclude-from too', async () => {
    const directory = await jobWith({ 'Icon\r': '', 'assets/Icon/a': '', 'b\r': '' });
    const list = join(await jobWith({ list: 'Icon\r\r\nb[\r]\n' }), 'list');
    await cairn('sync', directory, '--name', 'icons', '--exclude-from', list);
    expect(await filesOf('icons')).toEqual(['assets/Icon/a']);
  });

  it('remove nothing while they are unchanged', async () => {
    await publish('ml/kept', { '.cairnignore': '*.tmp', 'a.tmp': '', README: '' }, ['!a.tmp']);
    const copy = await jobWith();
    await client.checkout('ml/kept', copy);
    writeFileSync(join(copy, 'README'), 'edited');
    await expect(client.sync(copy, { name: 'ml/kept' })).rejects.toThrow('has a.tmp although');
    const error = await writer.sync(copy, { name: 'ml/kept' }).catch((error: Error) => error);
    expect(error).toMatchObject({ ...refusal, message: expect.not.stringContaining('a.tmp') });
    await client.sync(copy, { name: 'ml/kept', exclude: ['/a.tmp'] });
    expect(await filesOf('ml/kept')).toEqual(['.cairnignore', 'README']);
  });

  it('withdraw an entry by a new line', async () => {
    const directory = await publish('withdrawn', { '.cairnignore': '*.tmp', '.env': '', rows: '' });
    writeFileSync(join(directory, '.cairnignore'), '*.tmp\n.env');
    await client.sync(directory, { name: 'withdrawn' });
    expect(await filesOf('withdrawn')).toEqual(['.cairnignore', 'rows']);
  });

  it('keep `checkout --delete` from the notes in one folder of a data set', async () => {
    await publish('days', { '.cairnignore': '/day/above', 'day/.cairnignore': 'scratch/', 'day/rows': '' });
    const copy = await jobWith({ above: '', 'scratch/notes': '', extra: '' });
    await client.checkout('days', copy, { path: 'day', delete: true });
    expect(['above', 'scratch/notes', 'extra'].map((path) => existsSync(join(copy, path)))).toEqual([
      true,
      true,
      false,
    ]);
  });
});

describe('an entry that was excluded', () => {
  it.each([
    { by: 'the version', files: { a: '' }, exclude: ['.env'] },
    { by: 'an ignore file that the directory lacks', files: { '.cairnignore': '.env' }, exclude: [] },
  ])('by $by is not sent', async ({ by, files, exclude }) => {
    await publish(by, files, exclude);
    const directory = await jobWith({ 'd/.env': by });
    await expect(client.sync(directory, { name: by })).rejects.toMatchObject(refusal);
    expect(await client.stat([digestBlob(Buffer.from(by)).hash])).toEqual([undefined]);
    await client.sync(directory, { name: by, exclude: ['!.env'] });
    expect(await filesOf(by)).toEqual(['d/.env']);
  });

  it("by the directory's last sync is not sent under any name", async () => {
    const directory = await publish('first name', { 'keys/a': 'a key', b: '' }, ['keys']);
    for (const name of ['second name', undefined])
      await expect(client.sync(directory, { name })).rejects.toThrow("--exclude '!/keys'");
    await client.sync(directory, { name: 'second name', exclude: ['!/keys'] });
    expect(await filesOf('second name')).toEqual(['b', 'keys/a']);
  });

  it.each([undefined, 'day'])('is refused by the server for a caller that may only write, into %s', async (into) => {
    const name = `ml/inbox ${into}`;
    await publish(name, { '.cairnignore': '.e*', 'day/d/.cairnignore': 'key', 'day/old': '' }, ['*.pem']);
    const inDay = into === undefined ? 'day/' : '';
    for (const path of ['.env', 'a.pem', `${inDay}d/key`]) {
      const error = await writer.sync(await jobWith({ [path]: '' }), { name, into }).catch((error: Error) => error);
      const advice = `add it to .cairnignore, or publish it with --exclude '!/${path}'. The server already has its content`;
      expect(error).toMatchObject({ ...refusal, message: `${path} was excluded from ${name}: ${advice}` });
    }
    expect((await latestOf(name)).version).toBe(1);
    await writer.sync(await jobWith({ rows: '' }), { name, into });
    await writer.sync(await jobWith({ '.env': '' }), { name, into, exclude: ['!.env'] });
    expect(await filesOf(name)).toContain(into === undefined ? '.env' : 'day/.env');
  });

  it('stops no job that repeats its pattern, or drops one that matches nothing', async () => {
    const directory = await publish('nightly', { '.env': '', 'a.tmp': '', a: '' }, ['.env', '*.tmp']);
    writeFileSync(join(directory, 'b'), '');
    await client.sync(directory, { name: 'nightly', exclude: ['.env', '*.tmp'] });
    rmSync(join(directory, 'a.tmp'));
    writeFileSync(join(directory, 'c'), '');
    await client.sync(directory, { name: 'nightly', exclude: ['.e*'] });
    expect(await filesOf('nightly')).toEqual(['a', 'b', 'c']);
  });

  it.each([
    { version: 'this release', copied: [] },
    { version: '0.11.0, which copied the line', copied: ['.env'] },
  ])('is published once its line is deleted, after a version of $version', async ({ version, copied }) => {
    const directory = await publish(version, { '.cairnignore': '.env\n', '.env': '' }, copied);
    writeFileSync(join(directory, '.cairnignore'), '');
    await client.sync(directory, { name: version });
    expect(await filesOf(version)).toEqual(['.cairnignore', '.env']);
  });

  it('comes back with a rollback, a copy and a restore', async () => {
    const directory = await publish('rolled', { '.env': 'old', a: '' });
    const { tree } = await latestOf('rolled');
    const names = await client.namedTrees();
    await publish('other', { '.env': '', b: '' });
    for (const bringBack of [
      () => cairn('trees', 'set', 'rolled', 'rolled@1'),
      () => cairn('trees', 'set', 'rolled', 'other'),
      () => names.set('rolled', tree, { host: 'backup', isRestored: true }),
    ]) {
      await client.sync(directory, { name: 'rolled', exclude: ['.env'] });
      await expect(names.set('rolled', tree, { host: 'laptop' })).rejects.toMatchObject(refusal);
      await bringBack();
      expect(await filesOf('rolled')).toContain('.env');
    }
  });

  it.each([['.env'], ['keys']])('fails a cache save that names it: %s', async (path) => {
    const cwd = await jobWith({ 'build/a': '', '.env': '', 'keys/a': '' });
    const saving = client.saveCache('ci/named', [path, 'build'], { cwd, exclude: [path] });
    await expect(saving).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});
