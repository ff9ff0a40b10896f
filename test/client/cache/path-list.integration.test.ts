// Lists of paths as CI jobs write them, and entries that try to write where the list does not allow it.

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import type { RestoreCacheOptions } from '../../../src/client/cache/restore-cache.js';
import type { SaveCacheOptions } from '../../../src/client/cache/save-cache.js';
import { CairnClient } from '../../../src/client/cairn-client.js';
import { type ClientTransport, openNodeTransport } from '../../../src/client/node-transport.js';
import { EntryClient } from '../../../src/client/services/entry-client.js';
import { type EntryRoot, encodeEntryIndex, memberKinds } from '../../../src/format/entry/entry-index.js';
import { entryItems } from '../../../src/format/entry/entry-tree.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { jobWith, listing } from '../../support/build-caches/cache-jobs.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { type Served, serve } from '../../support/servers/served.js';

const data = suiteDirectory('path-lists');
const key = 'ci/list';
let served: Served;
let transport: ClientTransport;
let client: CairnClient;

beforeAll(async () => {
  served = await serve(undefined, { data, durability: 'memory', cache: { bytesMax: 2 ** 30, keepSeconds: 1 } });
  transport = openNodeTransport(served.url);
  client = new CairnClient(transport);
});
afterEach(() => void vi.unstubAllEnvs());
afterAll(async () => {
  client.close();
  await served.server.close();
});

const split = (text: string) => text.split(' ').filter(Boolean);

/** A machine with a home and a working directory, whose name looks like a pattern. `TOP` in a path is their parent. */
async function machine(files = '', script = '') {
  const top = await jobWith(Object.fromEntries(split(files).map((path) => [join('[work]', path), path])));
  execFileSync('sh', ['-ec', `mkdir -p home out '[work]'; cd '[work]'; ${script}`], { cwd: top });
  vi.stubEnv('HOME', join(top, 'home'));
  const warnings: string[] = [];
  const options = { cwd: join(top, '[work]'), onWarning: (message: string) => void warnings.push(message) };
  const words = (text: string) => split(text).map((word) => word.replace('TOP', top));
  return {
    top,
    warnings,
    save: (paths: string, more?: SaveCacheOptions) => client.saveCache(key, words(paths), { ...options, ...more }),
    restore: (paths: string, more?: RestoreCacheOptions) =>
      client.restoreCache(key, words(paths), { ...options, ...more }),
    files: () =>
      listing(top)
        .map(split)
        .filter(([, mode]) => mode!.startsWith('100'))
        .map(([path]) => `..${path}`.replace('../[work]/', ''))
        .sort(),
  };
}

it.each<{
  paths: string;
  kept: string;
  other?: string;
  restored?: string;
  script?: string;
  warns?: string;
  absent?: string;
}>([
  { paths: 'nm p/*/nm', kept: 'nm/x p/a/nm/x p/.b/nm/x', other: 'p/a/x p/a/b/nm/x' },
  { paths: '**/nm nm', kept: 'nm/a/nm/x p/a/nm/x ~/nm/x', other: 'p/x ../out/nm/x', script: 'ln -s ../out l' },
  { paths: 'nm nm/a/nm p/a/nm', restored: '**/nm', kept: 'nm/a/nm/x p/a/nm/x' },
  { paths: 'a a/x', restored: 'a */x', kept: 'a/x' },
  { paths: 'a/b a ./a **/b', kept: 'a/x a/b/x' },
  { paths: 'a/** */d/**', kept: 'a/.x b/d/e/x', other: 'b/x' },
  { paths: 'a/x a/y', restored: 'a/**', kept: 'a/x a/y' },
  { paths: '*/ {x,y}.[ao]', kept: 'a/x x.o y.a', other: 'x z.o' },
  { paths: '~/.m2 ~/.g*/c', kept: '../home/.m2/x ../home/.gradle/c/x', other: '../home/x' },
  { paths: 'TOP/home/.m2 TOP/[work]/*.o', restored: '~/.m2 *.o', kept: '../home/.m2/x a.o' },
  { paths: '../out/*', kept: '../out/x', other: 'x' },
  { paths: 'TOP/pwd/a TOP/pwd/*.o', kept: 'a/x b.o', script: 'ln -s "$PWD" ../pwd' },
  { paths: 'a\n#b\n\n\t~/c\r\n!a/y\n', kept: 'a/x ../home/c', other: 'a/y #b' },
  { paths: '[ab] c* !d !e e', kept: '[ab] c* !d !e e', other: 'a cc' },
  { paths: 'a ~/absent a/x/y p/*/absent', kept: 'a/x', warns: '~/absent', absent: '~/absent a/x/y p/*/absent' },
  { paths: 'a b/*', kept: 'a/x b/x', other: 'a/lost+found/x b/lost+found/x' },
  { paths: 'a/*', kept: 'a/x', script: 'mkfifo a/pipe', warns: 'a/pipe' },
  { paths: '*/x', kept: 'a/x', other: '../out/x', script: 'ln -s ../out link', warns: 'link' },
  { paths: 'a a/l/x', kept: 'a/x', other: '../out/x', script: 'ln -s ../../out a/l', warns: 'a/l/x', absent: 'a/l/x' },
  { paths: 'l/. a l/x', kept: 'a/x', script: 'ln -s a l', absent: 'l l/x' },
  { paths: '!a/b a !a/*.log !a/[id]', kept: 'a/x a/c/x.log', other: 'a/b/x a/.x.log a/[id]/x' },
  { paths: 'p/*/nm !p/b', kept: 'p/a/nm/x', other: 'p/b/nm/x' },
  { paths: 'p/a p/b !p/b', kept: 'p/a', other: 'p/b', warns: 'p/b', absent: 'p/b' },
  { paths: '~/c !~/c/key !**/*.lock', kept: '../home/c/x', other: '../home/c/key ../home/c/d/x.lock' },
  { paths: '~/c !**/c/key', kept: '../home/c/x', other: '../home/c/key' },
  { paths: '~/c/**/*.jar !**/own/**', kept: '../home/c/a.jar', other: '../home/c/own/b.jar' },
  { paths: 'a {b/x,c/y} !{a/key,a/b}', kept: 'a/x b/x c/y', other: 'a/key a/b b/y' },
  { paths: 'a b ./b/', kept: 'a/x', warns: 'does not exist', absent: 'b' },
  { paths: 'a **/l l/.', kept: 'a/x', script: 'ln -s ../out l', warns: 'l' },
  { paths: 'a\r !a/key\r', kept: 'a/x', other: 'a/key' },
  { paths: 'a !l/key', kept: 'a/x', other: 'a/key', script: 'ln -s a l' },
  { paths: 'a !a/key', kept: 'a/x !a/key', other: 'a/key' },
  { paths: 'a !a/typo', kept: 'a/x', warns: '!a/typo' },
  { paths: '**/nm ~/.c/cy !**/.c', kept: 'nm/x ../home/.c/cy/x', other: 'nm/.c/x ../home/.c/cy/.c/x p/.c/nm/x' },
  { paths: 'a a/c/d !**/c/**', kept: 'a/x a/c/d/x', other: 'a/c/x a/c/d/c/x' },
  { paths: '!m/c/g/key m !m/c m/c/g m/c/*.jar', kept: 'm/x m/c/g/x m/c/a.jar', other: 'm/c/x m/c/o/x m/c/g/key' },
  { paths: 'm !m/c/* m/c/g', kept: 'm/c/g/x', other: 'm/c/x' },
  { paths: 'm m/c/g !m/c', kept: 'm/x', other: 'm/c/g/x', warns: 'm/c/g', absent: 'm/c/g' },
  { paths: '!a/key a/key a/x', kept: 'a/x', other: 'a/key', warns: 'a/key', absent: 'a/key' },
  { paths: '**/nm !t', kept: 'nm/t/x', other: 't/nm/x' },
])(
  'saves $paths, and restores it on a new machine',
  async ({ paths, kept, other = '', restored, script, warns, absent = '' }) => {
    const first = await machine(`${kept} ${other}`, script);
    expect(await first.save(paths)).toMatchObject({ files: split(kept).length });
    expect(first.warnings.join()).toEqual(warns ? expect.stringContaining(warns) : '');
    const second = await machine('', paths.includes('pwd') ? script : '');
    expect(await second.restore(restored ?? paths)).toMatchObject({ isExact: true, absentPaths: split(absent) });
    expect([second.files(), second.warnings.length]).toEqual([split(kept).sort(), absent ? 1 : 0]);
  },
);

it.each([
  ['p/*/nm', '**/nm', false],
  ['q/nm', '**/nm', false],
  ['nm p/a/nm', '**/nm', false],
  ['p/a/nm', 'p/{a,b}/nm', false],
  ['p/[a]/nm', 'p/*/nm', false],
  ['**/nm p', '**/nm', false],
  ['nm !nm/c', 'nm !nm/y', false],
  ['p/*/nm !p/b', 'p/*/nm !**/y', false],
  ['nm !**/c !**/y', 'nm !**/y', false],
  ['nm !nm/c', 'nm !nm/c nm/c/x', false],
  ['nm nm/c/x !nm/[a-c]', 'nm !nm/[a-c] nm/c/x', false],
  ['nm !**/c', 'nm nm/c/x !nm/y', false],
  ['p/a/nm p/b/nm', 'p/*/nm', true],
  ['**/nm', 'p/*/nm', true],
  ['nm q !nm/c', 'q', true],
  ['nm !nm/absent', 'nm', true],
  ['nm !nm/c/x', '!**/c nm', true],
  ['*', '* !c', true],
])('restores an entry of %s for %s, as an exact hit: %s', async (saved, wanted, isExact) => {
  await (await machine('nm/x nm/y nm/c/x q/nm/x p/a/nm/x p/b/nm/x')).save(saved);
  const job = await machine();
  expect(await job.restore(wanted)).toMatchObject({ key, isExact });
  if (!isExact) expect(job.warnings.join()).toContain('may lack');
});

it.each([
  ['nm', '!nm/c', 'nm'],
  ['**/nm', '!**/c', '**/nm'],
  ['~/c', '!~/c/key', '~/c'],
  ['p/*/nm', '!p/b', 'p/*/nm'],
  ['p/a p/b', '!p/b', 'p/a p/b'],
  ['nm', '!**/c', 'nm nm/c/x'],
])('saves %s with %s, which a restore of %s compares only if it requires all', async (saved, exclusion, wanted) => {
  await (await machine('nm/x nm/c/x p/a/nm/x p/b/nm/x ../home/c/x ../home/c/key')).save(`${saved} ${exclusion}`);
  const job = await machine();
  expect(await job.restore(wanted)).toMatchObject({ isExact: true });
  expect(job.warnings.join()).toContain(exclusion);
  expect(await job.restore(wanted, { requireAll: true })).toMatchObject({ isExact: false });
});

it('refuses to restore with an exclusion that is relative to a saved directory', async () => {
  await (await machine('nm/x nm/c/x')).save('nm');
  const job = await machine('nm/c/x');
  const before = listing(job.top);
  for (const paths of ['nm !c', '**/nm !c']) expect(await job.restore(paths).catch(errorCode)).toBe('invalid_argument');
  expect(listing(job.top)).toEqual(before);
});

it.each([
  ['~/c/* !~/c/key', '~/c/* !~/c/key', '../home/c/x'],
  ['TOP/home/c !~/c/key', 'TOP/home/c !~/c/key', '../home/c/x'],
  ['TOP/home/c/x', 'c/x', 'c/x'],
])('saves %s in the home directory, and restores %s elsewhere', async (saved, wanted, file) => {
  const first = await machine('../home/c/x ../home/c/key');
  await first.save(saved, { cwd: join(first.top, 'home') });
  const job = await machine();
  expect(await job.restore(wanted)).toMatchObject({ isExact: true });
  expect([job.files(), job.warnings]).toEqual([[file], []]);
});

it.each([
  ['a ~/.cache', '.cache', 2],
  ['a ~/.cache', '**/.cache/', 2],
  ['a 1.lock', '*.lock', 'invalid_argument'],
  ['.tox .venv', '.*', 2],
  ['1.lock a', '*.lock', 'invalid_argument'],
  ['~/c/key.toml ~/c/own.toml', 'key.toml', 'invalid_argument'],
  ['a ~/.cache', '~/.cache', 'invalid_argument'],
  ['a .tox', 'a/*', 'invalid_argument'],
])('saves %s with `exclude` %s: %s', async (paths, pattern, want) => {
  const job = await machine(
    'a/x 1.lock .tox/x .venv/x ../home/.cache/x ../home/c/key.toml ../home/c/own.toml ../home/c/x',
  );
  expect(await job.save(paths, { exclude: [pattern] }).then(({ files }) => files, errorCode)).toBe(want);
});

it('requires every path on request', async () => {
  const job = await machine('a/x a/key');
  const save = (paths: string) => job.save(paths, { requireAll: true });
  for (const paths of ['a b', 'a a/b', 'a *.o']) expect(await save(paths).catch(errorCode)).toBe('failed_precondition');
  expect(await save('a/key a/x !a/key')).toMatchObject({ files: 1 });
  await job.save('a b');
  const isExact = async (paths: string) => (await job.restore(paths, { requireAll: true }))?.isExact;
  expect([await isExact('a'), await isExact('a b')]).toEqual([true, false]);
});

it.each([
  ['absent *.absent', 'failed_precondition'],
  ['a !a/**', 'failed_precondition'],
  ['!a', 'invalid_argument'],
  ['a !', 'invalid_argument'],
  ['*/../a', 'invalid_argument'],
  ['a !key', 'invalid_argument'],
  ['a/* !key', 'invalid_argument'],
  ['a !k*', 'invalid_argument'],
])('refuses to save %s', async (paths, code) => {
  expect(await (await machine('a/key')).save(paths).catch(errorCode)).toBe(code);
});

it('obeys `exclude` in a nested path, and refuses it for the match of a pattern', async () => {
  const job = await machine('a/b/key a/b/x');
  expect(await job.save('a a/b', { exclude: ['/key'] })).toMatchObject({ files: 1 });
  expect(await job.save('a/b/*', { exclude: ['key'] }).catch(errorCode)).toBe('invalid_argument');
});

it('prefers an existing directory `~` to the home directory, and excludes from it', async () => {
  const job = await machine('~/c/x ~/c/key ../home/c/y ../home/c/z');
  expect(await job.save('~/c !~/c/key')).toMatchObject({ files: 1 });
});

it('names the saved paths that it leaves out, and misses for a path that it cannot bring', async () => {
  await (await machine('p/a/x p/b/x')).save('p/* p/b/x absent');
  const job = await machine();
  for (const paths of ['p/a q/*', 'p/a p/b/x', 'absent']) expect(await job.restore(paths)).toBeUndefined();
  await job.restore('p/a');
  expect([job.files(), job.warnings.slice(3)]).toEqual([['p/a/x'], [expect.stringContaining('p/b')]]);
});

it('restores nothing that is excluded, even if the entry has it', async () => {
  await (await machine('a/b/c/x a/x d/x !a/b', 'ln a/b/c/x a/z')).save('*');
  const job = await machine();
  expect(await job.restore('* !a/b !d')).toMatchObject({ files: 3 });
  expect([job.files(), job.warnings]).toEqual([['!a/b', 'a/x', 'a/z'], []]);
});

it('takes LINK/. for the directory behind a link', async () => {
  await (await machine('../out/x', 'ln -s ../out target')).save('target/.');
  for (const [script, paths, file, warningsCount] of [
    ['', 'target/.', 'target/x', 0],
    ['ln -s ../out target', 'target/.', '../out/x', 0],
    ['ln -s ../out target', 'target', 'target/x', 1],
  ] as const) {
    const job = await machine('', script);
    await job.restore(paths);
    expect([job.files(), job.warnings.length]).toEqual([[file], warningsCount]);
  }
  const dangling = await machine('', 'ln -s nowhere target');
  for (const call of [dangling.save, dangling.restore])
    expect(await call('target/.').catch(errorCode)).toBe('failed_precondition');
});

describe('a hand-made entry', () => {
  /** `PATH>TARGET` is a link, and any other root is a directory with the empty file `x`. */
  function rootOf(text: string): EntryRoot {
    const [path = '', target] = text.split('>');
    const { symlink, directory, file } = memberKinds;
    return target
      ? { path, names: [''], depths: [0], kinds: [symlink], modes: [0o777], values: [target], times: [0] }
      : {
          path,
          names: ['', 'x'],
          depths: [0, 1],
          kinds: [directory, file],
          modes: [0o777, 0o666],
          values: [0, 0],
          times: [0, 0],
        };
  }

  async function plant(roots: string, omitted = ''): Promise<void> {
    const index = encodeEntryIndex({ roots: split(roots).map(rootOf), omitted: split(omitted) });
    await client.put(index);
    const items = entryItems({ data: [], index: [digestBlob(index)] });
    const { digest } = await buildTree(items, async (_, bytes) => void (await client.put(bytes)));
    await new EntryClient(transport.call).save(key, digest, new AbortController().signal);
  }

  it.each(['**', '**/nm', '*/nm', '*/*', '{p,..,~}/nm', 'p/nm'])('writes only what %s allows', async (paths) => {
    const job = await machine();
    await plant(`p/nm ../nm ../out/nm p/../../nm ~/nm ~ .. ${job.top}/out/nm ../[work]2/nm`);
    await job.restore(paths);
    expect(job.files()).toEqual(['p/nm/x']);
  });

  it.each<{ roots: string; paths: string; script?: string; omitted?: string }>([
    { roots: 'a>../out a/nm', paths: '**' },
    { roots: 'a/nm a>../out', paths: 'a a/nm' },
    { roots: 'a ./a/>../out', paths: '*' },
    { roots: 'a/b>../../out l/b/c', paths: 'a/* l/*/c', script: 'mkdir a; ln -s a l' },
    { roots: 'l/nm', paths: '*/nm', script: 'ln -s ../out l' },
    { roots: 'a/nm nm/l/new/nm', paths: '**/nm', script: 'mkdir nm; ln -s ../../out nm/l' },
    { roots: 'a/nm', omitted: 'a', paths: 'a a/nm', script: 'ln -s ../out a' },
    { roots: 'a/l/nm', omitted: 'a', paths: 'a a/l/*', script: 'mkdir a; ln -s ../../out a/l' },
    { roots: 'b/l/nm', omitted: 'a', paths: 'a b/l/nm', script: 'mkdir a; ln -s a b; ln -s ../../out a/l' },
    { roots: '**/nm nm/c', paths: '**/nm nm/c', script: 'ln -s ../out nm' },
    { roots: 'a>../out', paths: 'a/.' },
    { roots: 'a>../out', paths: 'a/**' },
    { roots: '.>out', paths: '**' },
    { roots: 'a\0b', paths: '*' },
    { roots: 'b', omitted: 'a', paths: 'a !../../b' },
  ])('with $roots is a miss for $paths', async ({ roots, paths, script, omitted }) => {
    const job = await machine('', script);
    const before = listing(job.top);
    await plant(roots, omitted);
    expect(await job.restore(paths)).toBeUndefined();
    expect([listing(job.top), job.warnings.length]).toEqual([before, 1]);
  });

  it('without a list is an exact hit for any pattern that matches', async () => {
    await plant('p/nm');
    expect(await (await machine()).restore('**/nm !x')).toMatchObject({ isExact: true });
  });

  it('cannot cancel an exclusion', async () => {
    const job = await machine();
    await plant('a !a/x');
    await job.restore('a !a/x');
    expect(job.files()).toEqual(['!a/x/x']);
  });
});
