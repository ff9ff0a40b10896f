// Checkouts of one folder, and three-way updates.

import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { mib } from '../../../src/base/units.js';
import type { CheckoutOptions } from '../../../src/client/checkout/checkout.js';
import { EntryWorkers } from '../../../src/client/checkout/entry-workers.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { ReliableTimes } from '../../../src/client/local/reliable-times.js';
import { all } from '../../support/content/trees.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

/** A text is a file's content, `/` an empty directory, and null a deletion. */
type Edits = Readonly<Record<string, string | null>>;

const top = suiteDirectory('update');
let server: CairnServerProcess;
let client: CairnClient;
let count = 0;
let [name, mine, theirs] = ['', '', ''];

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(top, 'cache'));
  server = await startCairnServer(['--data', join(top, 'data')]);
  client = connect(server.url);
});

beforeEach(() => {
  name = `set-${++count}`;
  [mine, theirs] = [join(top, name, 'mine'), join(top, name, 'theirs')];
  return () => vi.restoreAllMocks();
});

afterAll(async () => {
  vi.unstubAllEnvs();
  client.close();
  await server.stop();
});

function edit(directory: string, edits: Edits): void {
  for (const [path, text] of Object.entries(edits)) {
    const absolute = join(directory, path);
    rmSync(absolute, { recursive: true, force: true });
    if (text !== null) mkdirSync(text === '/' ? absolute : dirname(absolute), { recursive: true });
    if (text !== null && text !== '/') writeFileSync(absolute, text);
  }
}

function read(directory = mine): Edits {
  const entries = readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap((entry) => {
    const path = join(entry.parentPath, entry.name);
    if (relative(directory, path).startsWith('.cairn/')) return [];
    if (!entry.isDirectory()) return [[relative(directory, path), readFileSync(path, 'utf8')]];
    return readdirSync(path).length === 0 ? [[relative(directory, path), '/']] : [];
  });
  return Object.fromEntries(entries);
}

function publish(edits: Edits, exclude: string[] = []) {
  edit(theirs, edits);
  return client.sync(theirs, { name, exclude, replace: true });
}

async function start(edits: Edits): Promise<void> {
  await publish(edits);
  await client.checkout(name, mine);
}

/** Returns the paths of the problems. */
async function update(options: CheckoutOptions = {}): Promise<string[]> {
  const paths: string[] = [];
  await client.checkout(name, mine, { update: true, onProblem: (path) => paths.push(path), ...options });
  return paths;
}

async function warningsOf(options: CheckoutOptions): Promise<string> {
  const warnings: string[] = [];
  await client.checkout(name, mine, { ...options, onWarning: (message) => warnings.push(message) });
  return warnings.join('\n');
}

function interruptAfterWrites(): void {
  const { place } = EntryWorkers.prototype;
  vi.spyOn(EntryWorkers.prototype, 'place').mockImplementationOnce(async function (this: EntryWorkers, task) {
    await place.call(this, task);
    throw new Error('interrupted');
  });
}

const syncMine = () => client.sync(mine, { name });

async function prune(version: number): Promise<void> {
  await (await client.namedTrees()).delete(`${name}@${version}`);
  await all((await client.retention()).collect());
}

describe('a checkout of one folder', () => {
  it('writes that folder, and refuses to sync it as the whole', async () => {
    await publish({ 'a/b/1': 'one', 'a/b/c/2': 'two', 'a/b.txt': 'x', z: 'z' });
    expect(await client.checkout(name, mine, { path: './a/b/' })).toMatchObject({ entries: 2, bytes: 6 });
    expect(read()).toEqual({ 1: 'one', 'c/2': 'two' });
    await expect(client.sync(mine, { name })).rejects.toThrow('--into a/b');
  });

  it.each([
    ['absent', 'not_found'],
    ['file', 'invalid_argument'],
    ['../up', 'invalid_argument'],
  ])('refuses the path %s', async (path, code) => {
    await publish({ file: 'x' });
    await expect(client.checkout(name, mine, { path })).rejects.toMatchObject({ code });
    expect(readdirSync(dirname(mine))).toEqual(['theirs']);
  });

  it('skips a link that leads out, and preserves what the version excludes', async () => {
    edit(theirs, { 'a/1': 'one', z: 'z' });
    symlinkSync('../z', join(theirs, 'a/out'));
    symlinkSync('1', join(theirs, 'a/in'));
    await publish({}, ['/a/secret', '/other']);
    edit(mine, { secret: 's', other: 'o' });
    expect(await warningsOf({ path: 'a', delete: true })).toContain('link out');
    expect(read()).toEqual({ 1: 'one', in: 'one', secret: 's' });
  });
});

describe('an update', () => {
  it('keeps the changes of both sides', async () => {
    await start({ a: 'a', b: 'b', c: 'c', 'd/e/f': 'f', g: 'g', 'h/1': '1', same: '0', mode: 'm', empty: '/' });
    edit(mine, { a: 'mine', b: null, new: 'n', same: '1' });
    chmodSync(join(mine, 'mode'), 0o755);
    edit(theirs, { g: null, h: 'file' });
    await publish({ c: 'theirs', d: null, 'g/1': '1', same: '1', empty: null, fresh: '/' });
    const [before, onPreview] = [read(), vi.fn()];
    await update({ dryRun: true, onPreview });
    expect(read()).toEqual(before);
    expect(onPreview.mock.calls).toEqual(
      expect.arrayContaining([
        ['c', 'replace'],
        ['d/e/f', 'remove'],
      ]),
    );
    expect(await update()).toEqual([]);
    expect(read()).toEqual({
      a: 'mine',
      c: 'theirs',
      'g/1': '1',
      h: 'file',
      new: 'n',
      same: '1',
      mode: 'm',
      fresh: '/',
    });
    expect(statSync(join(mine, 'mode')).mode & 0o100).toBe(0o100);
    expect(await syncMine()).toMatchObject({ version: 3 });
  });

  const conflicts: [string, Edits, Edits, Edits][] = [
    ['two edits', { p: '0' }, { p: 'mine' }, { p: 'theirs' }],
    ['two new files', {}, { p: 'mine' }, { p: 'theirs' }],
    ['my edit and their deletion', { p: '0' }, { p: 'mine' }, { p: null }],
    ['my deletion and their edit', { p: '0' }, { p: null }, { p: 'theirs' }],
    ['my file and their directory', {}, { p: 'mine' }, { 'p/q/1': 'theirs' }],
    ['my directory and their file', {}, { 'p/q/1': 'mine' }, { p: 'theirs' }],
  ];
  describe.each(['mine', 'theirs'])('until it is settled for %s', (side) => {
    it.each(conflicts)('keeps a conflict of %s', async (_, base, myEdits, theirEdits) => {
      await start({ other: '0', ...base });
      edit(mine, myEdits);
      const local = { ...read(), other: '1' };
      await publish({ other: '1', ...theirEdits });
      for (let run = 0; run < 2; run++) expect(await update()).toEqual(['p']);
      expect(read()).toEqual(local);
      await expect(syncMine()).rejects.toThrow(/ to p\b.*--update/);
      expect(await update({ [side]: ['p'] })).toEqual([]);
      expect(await update()).toEqual([]);
      expect(read()).toEqual(side === 'mine' ? local : read(theirs));
      await syncMine();
    });
  });

  it('names the version and the way out in the command', async () => {
    await start({ p: '0' });
    edit(mine, { p: 'mine' });
    await publish({ p: 'theirs' });
    const run = (...flags: string[]) =>
      runCairn(['checkout', name, mine, '--update', ...flags], { server: server.url });
    expect(await run()).toMatchObject({ code: 1, stderr: expect.stringMatching(/--mine p .*--theirs p /) });
    expect(await run('--force')).toMatchObject({ code: 2 });
    expect(await run('--theirs', 'p')).toMatchObject({ code: 0, stderr: expect.stringContaining(`${name}@2`) });
  });

  it('follows a rollback after it was interrupted', async () => {
    await start({ a: '0', b: '0' });
    await publish({ a: '1', added: '1' });
    interruptAfterWrites();
    await expect(update()).rejects.toThrow('interrupted');
    await expect(syncMine()).rejects.toThrow('--update');
    await publish({ a: '0', added: null });
    expect(await update()).toEqual([]);
    expect(read()).toEqual({ a: '0', b: '0' });
  });

  it('completes a plain checkout', async () => {
    await start({ gone: '0', both: '0', my: '0' });
    edit(mine, { both: 'mine', my: 'mine', new: 'n' });
    await publish({ gone: null, both: 'theirs' });
    await client.checkout(name, mine, { onProblem() {} });
    await expect(syncMine()).rejects.toThrow('both, gone');
    expect(await update()).toEqual(['both']);
    expect(read()).toEqual({ both: 'mine', my: 'mine', new: 'n' });
  });

  it('fetches what a partial checkout has left out, and keeps what the version excludes', async () => {
    await publish({ a: '0', b: '0', c: '0', log: '0' });
    await client.checkout(name, mine, { exclude: ['b'] });
    edit(mine, { c: null });
    await publish({}, ['log']);
    expect(await update()).toEqual([]);
    expect(read()).toEqual({ a: '0', b: '0', log: '0' });
  });

  it.each([
    ['a checkout', '', () => client.checkout(name, mine)],
    ['a checkout of a folder', 'f', () => client.checkout(name, mine, { path: 'f' })],
    ['a sync', '', () => client.sync(mine, { name })],
    ['a sync into a folder', 'f', () => client.sync(mine, { name, into: 'f' })],
  ])('works after %s whose version is pruned', async (_, folder, begin) => {
    const inMine = (edits: Edits) =>
      Object.fromEntries(Object.entries(edits).map(([path, text]) => [folder ? path : `f/${path}`, text]));
    await publish({ 'f/a': name, 'f/b': '0', 'f/c': '0' });
    edit(mine, inMine({ a: name, b: '0', c: '0' }));
    await begin();
    edit(mine, inMine({ a: 'mine' }));
    await publish({ 'f/b': null, 'f/c': '1' });
    await prune(1);
    expect(await update()).toEqual([]);
    expect(read()).toEqual(inMine({ a: 'mine', c: '1' }));
  });

  it.each([{ update: true }, { delete: true }])(
    'remembers the changes that a pattern has kept from %j',
    async (flags) => {
      await start({ 'raw/gone': '1', a: '1' });
      await publish({ raw: null });
      await client.checkout(name, mine, { ...flags, exclude: ['raw'] });
      await expect(syncMine()).rejects.toThrow('raw/gone');
      await client.checkout(name, mine, { update: true });
      expect(read()).toEqual({ a: '1' });
    },
  );

  it('lets no partial checkout pass for unmoved, or for local deletions', async () => {
    await publish({ a: '1', b: '1' });
    await client.checkout(name, mine, { exclude: ['b'] });
    await expect(syncMine()).rejects.toThrow('changes to b');
    await client.checkout(name, mine);
    expect(await syncMine()).toMatchObject({ version: 1 });
  });

  it('knows what an interrupted plain checkout has written', async () => {
    await start({ a: '1' });
    await publish({ between: '2' });
    interruptAfterWrites();
    await expect(client.checkout(name, mine)).rejects.toThrow('interrupted');
    await expect(syncMine()).rejects.toThrow('between');
    await publish({ between: null, a: '3' });
    await client.checkout(name, mine);
    expect(read()).toEqual({ a: '3' });
  });

  it('works after a safety copy, also once its version is pruned', async () => {
    await start({ a: name, b: '0' });
    edit(mine, { a: 'mine' });
    await client.sync(mine, { name: `${name}-copy` });
    await publish({ b: null, c: '1' });
    await prune(1);
    await expect(syncMine()).rejects.toMatchObject({ reason: 'unseen_changes' });
    expect(await update()).toEqual([]);
    expect(read()).toEqual({ a: 'mine', c: '1' });
  });

  it('fills a directory that was removed, and refuses an unknown one', async () => {
    await start({ a: '0' });
    rmSync(mine, { recursive: true });
    await update();
    expect(read()).toEqual({ a: '0' });
    await expect(client.checkout(name, dirname(mine), { update: true })).rejects.toThrow('no checkout or named sync');
  });
});

describe('a checkout', () => {
  it('warns if it excludes everything, but not of a pattern that matches a directory', async () => {
    await publish({ 'a/1': '1', 'b/2': '2' });
    expect(await warningsOf({ exclude: ['*', '!a/**'] })).toContain('exclude every entry');
    expect(await warningsOf({ exclude: ['/*', '!/a'] })).toBe('');
  });

  it('does not read the files that a sync has recorded', async () => {
    vi.spyOn(ReliableTimes.prototype, 'has').mockReturnValue(true);
    await publish({ a: '1' });
    const examine = vi.spyOn(EntryWorkers.prototype, 'examine');
    expect(await client.checkout(name, theirs)).toMatchObject({ unchanged: 1 });
    expect(examine).not.toHaveBeenCalled();
  });

  it('does not hash a file that it has written before it replaces it', async () => {
    vi.spyOn(ReliableTimes.prototype, 'has').mockReturnValue(true);
    await start({ a: '1' });
    await client.checkout(name, mine);
    await publish({ a: '2' });
    const [examine, identify] = [
      vi.spyOn(EntryWorkers.prototype, 'examine'),
      vi.spyOn(EntryWorkers.prototype, 'identify'),
    ];
    await client.checkout(name, mine);
    expect(read()).toEqual({ a: '2' });
    expect([...examine.mock.calls.flat(2), ...identify.mock.calls.flatMap(([{ entries }]) => entries)]).toEqual([]);
  });

  it('leaves holes for zeros', async () => {
    const text = `${'\0'.repeat(4 * mib + 5)}x${'\0'.repeat(4 * mib)}`;
    await start({ image: text });
    expect(read().image === text).toBe(true);
    expect(statSync(join(mine, 'image')).blocks * 512).toBeLessThan(mib);
  });
});
