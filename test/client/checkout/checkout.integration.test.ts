// sdk/checkout-cases.json, which the Go and Python clients also run, and what only this client's sync can leave out.

import { chmod, chown, mkdir, mkdtemp, readdir, rename, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { clientLimits } from '../../../src/base/limits/client.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import { type CairnClient, connect, digestBlob } from '../../../src/client/client.js';
import { Excludes } from '../../../src/client/sync/sync-excludes.js';
import { folderReader } from '../../../src/format/tree/folder-reader.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { snapshot } from '../../support/disk/file-tree.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { readProjectFile } from '../../support/runner/source-tree.js';

type Entries = Readonly<Record<string, string>>;

interface CheckoutCase extends Partial<Record<'delete' | 'deleteExcluded' | 'force' | 'export' | 'fails', boolean>> {
  readonly name: string;
  readonly previous?: Entries;
  readonly previousName?: string;
  readonly tree: Entries;
  readonly syncIgnore?: string[];
  readonly skipped?: string[];
  readonly unread?: string[];
  readonly lost?: string;
  readonly before: Entries;
  readonly ignore?: string[];
  readonly warning?: string;
  readonly after: Entries;
}

const cases: {
  readonly checkouts: CheckoutCase[];
  readonly uploads: { readonly directory: Entries; readonly refused: string[][]; readonly accepted: string[][] };
  readonly ignoreFiles: ({ name: string } & Partial<
    Record<'own' | 'top' | 'error', string> & Record<'ignore' | 'stored', string[]>
  >)[];
  readonly patterns: Record<'patterns' | 'excluded' | 'included', string[]>[];
} = JSON.parse(readProjectFile('sdk/checkout-cases.json'));

let work: string;
let server: CairnServerProcess;
let client: CairnClient;

beforeAll(async () => {
  work = await mkdtemp(join(tmpdir(), 'cairn-checkout-'));
  server = await startCairnServer(['--data', join(work, 'data')]);
  client = connect(server.url);
  vi.stubEnv('XDG_CACHE_HOME', join(work, 'cache'));
});

afterAll(async () => {
  vi.unstubAllEnvs();
  client.close();
  await server.stop();
  await rm(work, { recursive: true });
});

async function directoryOf(entries: Entries): Promise<string> {
  const directory = await mkdtemp(join(work, 'directory-'));
  for (const [name, entry] of Object.entries(entries)) {
    const path = join(directory, name);
    await mkdir(entry === 'directory' ? path : dirname(path), { recursive: true });
    if (entry.startsWith('-> ')) await symlink(entry.slice(3), path);
    else if (entry !== 'directory') {
      await writeFile(path, entry.slice(4));
      await chmod(path, entry.slice(0, 3));
    }
  }
  return directory;
}

const cairn = (...args: string[]) =>
  runCairn(args, { server: server.url, env: { XDG_CACHE_HOME: join(work, 'cache') } });

const withPaths = (lines: readonly string[], directory: string) =>
  lines.map((line) => line.replace('TARGET', relative('.', directory)).replace('ABSOLUTE', directory));

describe.each<{ call: string; upload(directory: string, exclude: string[]): Promise<unknown> }>([
  { call: 'sync', upload: (directory, exclude) => client.sync(directory, { exclude }) },
  {
    call: 'a named sync',
    upload: (directory, exclude) => client.sync(directory, { exclude, name: basename(directory) }),
  },
  { call: 'saveCache', upload: (directory, exclude) => client.saveCache('ci/upload', [directory], { exclude }) },
])('$call', ({ upload }) => {
  const { refused, accepted } = cases.uploads;
  it.for([...refused, ...accepted].map((lines) => ({ lines })))(
    'obeys or refuses $lines',
    async ({ lines }, { onTestFinished }) => {
      const directory = await directoryOf(cases.uploads.directory);
      await writeFile(join(directory, 'a'), directory);
      const [home, before] = [process.env.HOME, await client.usage()];
      vi.stubEnv('HOME', directory);
      onTestFinished(() => void vi.stubEnv('HOME', home));
      const code = await upload(directory, withPaths(lines, directory)).then(() => 'ok', errorCode);
      const hasSent = (await client.usage()).bytes !== before.bytes;
      expect([code, hasSent]).toEqual(refused.includes(lines) ? ['invalid_argument', false] : ['ok', true]);
    },
  );
});

it.each([
  'sync work --exclude work/key',
  'sync work --dry-run --exclude work/key',
  'sync work --watch --exclude work/key',
  'cache save ci/a work --exclude work/key',
  'cache save ci/a work/out work/key --exclude work/key',
  'cache save ci/a work/out work/key --exclude k*',
  'cache save ci/a work/out work/key --exclude [ak]*',
])('refuses `%s`', async (line) => {
  const cwd = await directoryOf({ 'work/key': '644 secret', 'work/out/a': '644 a' });
  const result = await runCairn(line.split(' '), {
    server: server.url,
    cwd,
    env: { XDG_CACHE_HOME: join(work, 'cache') },
  });
  expect(result).toMatchObject({ code: exitCodes.usage, stderr: expect.stringContaining('would not exclude') });
});

it.each(cases.patterns)('matches $patterns', ({ patterns, excluded, included }) => {
  const { isExcluded } = new Excludes(patterns);
  const matches = (path: string) => isExcluded(path.replace(/\/$/, ''), path.endsWith('/'));
  expect([...excluded, ...included].filter(matches)).toEqual(excluded);
});

it.each(cases.ignoreFiles)('obeys .cairnignore: $name', async ({ name, own, top, ignore, stored, error }) => {
  const source = await directoryOf({ a: '644 a', b: '644 b', 'd/c': '644 c' });
  if (own !== undefined) await writeFile(join(source, '.cairnignore'), own);
  if (top !== undefined) {
    const whole = await directoryOf({});
    await writeFile(join(whole, '.cairnignore'), top);
    await client.sync(whole, { name });
  }
  const syncing = client.sync(source, { name, exclude: ignore, into: top === undefined ? undefined : 'f' });
  if (error !== undefined) return expect(syncing).rejects.toMatchObject({ code: error });
  const paths: string[] = [];
  const reader = await TreeReader.open(treeSource(client, new AbortController().signal), (await syncing).tree);
  for await (const { path } of folderReader(reader, top === undefined ? '' : 'f').items()) paths.push(path);
  expect(paths).toEqual(stored);
});

it.each(cases.checkouts)('$name', async (each) => {
  const { previous, lost, skipped, force, deleteExcluded } = each;
  const name = lost === undefined ? each.name : undefined;
  const directory = await directoryOf(each.before);
  if (previous !== undefined) {
    const [earlier, copy] = [each.previousName ?? each.name, await directoryOf({})];
    await client.sync(await directoryOf(previous), { name: earlier });
    await client.checkout(earlier, copy);
    await rename(join(copy, '.cairn'), join(directory, '.cairn'));
  }
  // A version that was complete never gets unread paths.
  const syncOptions = { name: each.unread ? undefined : name, exclude: each.syncIgnore };
  const { tree } = await client.sync(await directoryOf(each.tree), syncOptions);
  if (lost !== undefined) await client.delete([digestBlob(Buffer.from(lost)).hash]);
  if (skipped !== undefined) {
    await (await client.namedTrees()).set(each.name, tree, {
      omissions: { patterns: [], paths: skipped, unreadPaths: each.unread, incomplete: true },
    });
  }

  const onWarning = vi.fn();
  const exclude = each.ignore && withPaths(each.ignore, directory);
  const options = { delete: each.delete, exclude, force, deleteExcluded, export: each.export, onWarning };
  const checkout = client.checkout(name ?? tree, directory, options);
  if (each.fails) await expect(checkout).rejects.toHaveProperty('code');
  else {
    await checkout;
    expect(onWarning.mock.calls.flat()).toEqual(each.warning ? [expect.stringContaining(each.warning)] : []);
  }
  if (!each.fails) expect((await readdir(directory)).includes('.cairn')).toBe(!each.export);
  await rm(join(directory, '.cairn'), { recursive: true, force: true });
  expect(await snapshot(directory)).toEqual(each.after);
});

it.each([
  { flags: '--delete --exclude work/out/', code: exitCodes.usage, says: 'write "/out"' },
  { flags: '--delete --dry-run --exclude ./work/o*', code: exitCodes.usage, says: 'write "/o*"' },
  { flags: '--delete --exclude out,logs', code: exitCodes.usage, says: 'write "/out"' },
  { flags: '--exclude work/out/', code: exitCodes.ok, says: 'nothing matches "work/out/";' },
  { flags: '--delete --exclude work/out/ --exclude out', code: exitCodes.ok, says: 'nothing matches "work/out/";' },
  { flags: '--delete --exclude b --exclude a --exclude work/c', code: exitCodes.ok, says: 'nothing matches "work/c";' },
])('reports the pattern that matches nothing in $flags', async ({ flags, code, says }) => {
  await client.sync(await directoryOf({ a: '644 a' }), { name: 'unmatched' });
  const cwd = await directoryOf({ 'real/out/b': '644 mine', work: '-> real' });
  const options = { server: server.url, cwd, env: { XDG_CACHE_HOME: join(work, 'cache') } };
  const result = await runCairn(['checkout', 'unmatched', 'work', ...flags.split(' ')], options);
  expect(result).toMatchObject({ code, stderr: expect.stringContaining(says) });
  expect(await readdir(join(cwd, 'work/out'))).toEqual(['b']);
});

it('keeps the mode, owner and group of a large file', async () => {
  const { tree } = await client.sync(
    await directoryOf({ a: `644 ${'a'.repeat(clientLimits.batchedBlobBytesMax + 1)}` }),
  );
  const file = join(await directoryOf({ a: '640 old' }), 'a');
  if (process.getuid?.() === 0) await chown(file, 1234, 5678);
  const { mode, uid, gid } = await stat(file);
  await client.checkout(tree, dirname(file), { force: true });
  expect(await stat(file)).toMatchObject({ mode, uid, gid, size: clientLimits.batchedBlobBytesMax + 1 });
});

it('preserves what the command left out: by its local record, and after a rename by the version', async () => {
  const directory = await directoryOf({ a: '644 a', '.env': '600 secret', python: '-> /nowhere' });
  await mkdir(Buffer.concat([Buffer.from(directory), Buffer.from('/Grüße', 'latin1')]));
  const before = ['.cairn', ...(await readdir(directory))];
  const synced = await cairn('sync', directory, '--name', 'partial', '--exclude', '.env');
  expect(synced.code).toBe(exitCodes.failed);
  expect((await cairn('checkout', synced.stdout, directory, '--delete')).code).toBe(exitCodes.ok);
  expect(await readdir(directory)).toEqual(before);

  const moved = `${directory}-moved`;
  await rename(directory, moved);
  const warned = { code: exitCodes.ok, stderr: expect.stringContaining('incomplete') };
  expect(await cairn('trees', 'set', 'promoted', 'partial')).toMatchObject(warned);
  expect(await cairn('checkout', 'promoted', moved, '--delete')).toMatchObject(warned);
  expect(await readdir(moved)).toEqual(before);
});

it('adds the patterns of later syncs of the same tree to its version', async () => {
  const directory = await directoryOf({ a: '644 a' });
  const name = basename(directory);
  for (const exclude of [[], ['# comment', '.git'], ['.env'], []]) await client.sync(directory, { name, exclude });
  const names = await client.namedTrees();
  for (const reference of [name, `${name}@1`]) {
    expect(await names.find(reference)).toMatchObject({ version: 1, omissions: { patterns: ['.git', '.env'] } });
  }
});

it('warns of patterns beyond the limit of a version, which the server refuses', async () => {
  const patterns = Array.from({ length: protocolLimits.treeOmissionsBytesMax / 128 }, (_, i) =>
    `${i}`.padEnd(128, 'x'),
  );
  const onWarning = vi.fn();
  const { tree } = await client.sync(await directoryOf({}), { name: 'long', exclude: patterns, onWarning });
  expect(onWarning).toHaveBeenCalledOnce();
  const setting = (await client.namedTrees()).set('long', tree, {
    omissions: { patterns, paths: [], incomplete: false },
  });
  await expect(setting).rejects.toMatchObject({ code: 'invalid_argument' });
});
