// Saves and restores, as the file system sees them.

import { execFileSync } from 'node:child_process';
import { appendFileSync, lstatSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { type CairnClient, CairnError, connect } from '../../../src/client/client.js';
import { temporaryNameFor } from '../../../src/client/local/temporary-name.js';
import { jobWith, listing, restoredKey, saveDeps } from '../../support/build-caches/cache-jobs.js';
import { withInsertion } from '../../support/content/text-bytes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { type Served, serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';

const data = suiteDirectory('entries');
const random = seededRandom(1);
const shell = (cwd: string, script: string) => execFileSync('sh', ['-ec', script], { cwd });
let served: Served;
let client: CairnClient;

beforeAll(async () => {
  served = await serve(undefined, { data, durability: 'memory', cache: { bytesMax: 2 ** 30, keepSeconds: 1 } });
  client = connect(served.url);
});
afterEach(() => void vi.restoreAllMocks().unstubAllEnvs());
afterAll(async () => {
  client.close();
  await served.server.close();
});

it('restores times, modes, empty directories, hard links, any symbolic link and any name', async () => {
  const source = await jobWith({ 'a/b/big': random.bytes(2_500_001), 'a/b/ü/x': 'x', 'a/b/none': '', one: 'file' });
  shell(
    source,
    `cd a/b; mkdir empty; ln big ü/again; ln -s /usr/bin/python3 python; ln -s ../../../out up; echo > "$(printf 'odd\\377')"
     chmod 777 big; chmod 400 none; chmod 555 empty; touch -h -d @1000000000.123456789 * .; touch -d @-5 none`,
  );
  expect(await client.saveCache('ci/all', ['a/b/', './one'], { cwd: source })).toMatchObject({ files: 6 });
  const cwd = await jobWith();
  for (const _ of ['new', 'existing']) {
    expect(await client.restoreCache('ci/all', ['one', join(cwd, 'a/b')], { cwd })).toMatchObject({ isExact: true });
    expect(listing(cwd).slice(1)).toEqual(listing(source).slice(1));
  }
  const earlierBy = 1000000000123456000n - lstatSync(join(cwd, 'a/b/big'), { bigint: true }).mtimeNs;
  expect(earlierBy >= 0n && earlierBy < 1000n).toBe(true);
});

it('sends only what has changed, and moves equal files once', async () => {
  const big = random.bytes(2_000_000);
  const small = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`deps/${i}`, random.bytes(5000 + i)]));
  const first = await jobWith({ ...small, 'deps/big': big, 'deps/copy': big });
  expect((await client.saveCache('ci/v1', ['deps'], { cwd: first })).bytesUploaded).toBeLessThan(3_700_000);
  const second = await jobWith({ ...small, 'deps/150': 'edited', 'deps/moved': withInsertion(big) });
  expect((await client.saveCache('ci/v2', ['deps'], { cwd: second })).bytesUploaded).toBeLessThan(300_000);
  const [cwd, reads] = [await jobWith(), vi.spyOn(client, 'readBatch')];
  await client.restoreCache('ci/v1', ['deps'], { cwd });
  expect(listing(cwd)).toEqual(listing(first));
  const requested = reads.mock.calls.flatMap(([digests]) => digests.map((digest) => JSON.stringify(digest)));
  expect(new Set(requested).size).toBe(requested.length);
});

it('keeps other files, writes only the named paths, and follows no link', async () => {
  const source = await jobWith({ 'a/sub/x': 'new', 'a/x': 'new', 'b/x': 'new', other: 'other' });
  await client.saveCache('ci/links', ['a', 'b', 'other'], { cwd: source });
  const [outside, cwd] = [await jobWith({ x: 'old' }), await jobWith({ 'a/own': 'own' })];
  for (const path of ['a/sub', 'b']) symlinkSync(outside, join(cwd, path));
  symlinkSync(join(outside, 'x'), join(cwd, 'a/x'));
  const killed = temporaryNameFor(join(cwd, 'b')).name;
  shell(cwd, `mkdir -p ${killed}/new; touch ${killed}/lock`);
  const before = listing(outside);
  await client.restoreCache('ci/links', ['a', 'b'], { cwd });
  expect(listing(outside)).toEqual(before);
  expect(readdirSync(cwd)).toEqual(['a', 'b']);
  const texts = ['a/own', 'a/sub/x', 'a/x', 'b/x'].map((path) => readFileSync(join(cwd, path), 'utf8'));
  expect(texts).toEqual(['own', 'new', 'new', 'new']);
});

it.each([
  ['a conflict in the last path', undefined, 'failed_precondition'],
  ['a lost connection', 'unavailable', 'unavailable'],
  ['a damaged chunk', 'corrupt', undefined],
] as const)('leaves the paths as they were after %s', async (_, fault, want) => {
  const paths = ['a', 'new/parent/b', 'z'];
  const source = await jobWith({ 'a/x': 'new', 'a/y': '', 'new/parent/b': 'b', 'z/x': random.bytes(1_500_000) });
  await client.saveCache('ci/failing', paths, { cwd: source });
  const cwd = await jobWith({ 'a/x': 'old', 'z/x/own': 'own' });
  const before = listing(cwd, { withTimes: false });
  const readBatch = client.readBatch.bind(client);
  let longCount = 0;
  vi.spyOn(client, 'readBatch').mockImplementation(async (digests, options) => {
    if (fault && digests.length > 5 && ++longCount === 2) throw new CairnError(fault, 'injected');
    return readBatch(digests, options);
  });
  expect(await client.restoreCache('ci/failing', paths, { cwd }).catch(({ code }) => code)).toBe(want);
  expect(listing(cwd, { withTimes: false })).toEqual(before);
});

it('leaves a running restore of the same paths alone', async () => {
  const source = await jobWith({ 'a/x': 'x', 'b/x': random.bytes(1_500_000) });
  await client.saveCache('ci/shared', ['a', 'b'], { cwd: source });
  const cwd = await jobWith({ 'b/x': 'old' });
  const restore = () => client.restoreCache('ci/shared', ['a', 'b'], { cwd });
  const readBatch = client.readBatch.bind(client);
  let longCount = 0;
  vi.spyOn(client, 'readBatch').mockImplementation(async (digests, options) => {
    if (digests.length > 5 && ++longCount === 2) await restore();
    return readBatch(digests, options);
  });
  expect(await restore()).toMatchObject({ isExact: true });
  expect(listing(cwd)).toEqual(listing(source));
});

it('counts an entry that it cannot use in full as one miss', async () => {
  for (const key of ['rate/a', 'rate/b']) await saveDeps(client, key);
  for (const path of ['deps', 'other', '**/deps'])
    await client.restoreCache('rate/a', [path], { cwd: await jobWith(), fallbacks: ['rate/'] });
  const { stdout } = await runCairn(['cache', 'ls', '--json'], { server: served.url });
  expect(stdout).toMatch(/"dir\/rate".*"hits":1,"misses":2/);
});

it('returns a key that starts with a byte order mark', async () => {
  await saveDeps(client, '\ufeffci/a');
  expect(await restoredKey(client, '\ufeffci/a')).toBe('\ufeffci/a');
});

it('finds a path in another home directory, and misses for a path that was not saved', async () => {
  const [first, second, cwd] = [await jobWith({ '.m2/x': 'x' }), await jobWith(), await jobWith()];
  vi.stubEnv('HOME', first);
  await client.saveCache('ci/home', [join(first, '.m2')], { cwd });
  vi.stubEnv('HOME', second);
  expect(await client.restoreCache('ci/home', [join(second, '.m2'), 'more'], { cwd })).toBeUndefined();
  expect(listing(second)).toEqual([]);
  await client.restoreCache('ci/home', [join(second, '.m2')], { cwd });
  expect(listing(second)).toEqual(listing(first));
});

it('leaves out excluded files and pipes, and drops the set-user-ID bit', async () => {
  const [source, cwd, onWarning] = [await jobWith({ 'deps/a': '', 'deps/tmp/b': '' }), await jobWith(), vi.fn()];
  shell(source, 'mkfifo deps/pipe; chmod 4755 deps/a');
  await client.saveCache('ci/some', ['deps'], { cwd: source, exclude: ['/tmp/'], onWarning });
  await client.restoreCache('ci/some', ['deps'], { cwd });
  expect(listing(join(cwd, 'deps'))).toEqual([expect.stringMatching(/^\/a 100755 /)]);
  expect(onWarning).toHaveBeenCalledOnce();
});

it('saves nothing if a file changes meanwhile', async () => {
  const cwd = await jobWith({ 'deps/log': random.bytes(2_200_000) });
  const missing = client.missing.bind(client);
  vi.spyOn(client, 'missing').mockImplementation((...request) => {
    appendFileSync(join(cwd, 'deps/log'), 'more');
    return missing(...request);
  });
  await expect(client.saveCache('ci/log', ['deps'], { cwd })).rejects.toMatchObject({ code: 'failed_precondition' });
  expect(await restoredKey(client, 'ci/log')).toBeUndefined();
});

it('sends a chunk again that is gone before the key is written', async () => {
  vi.spyOn(client, 'missing').mockResolvedValueOnce([]);
  await saveDeps(client, 'ci/again');
  expect(await restoredKey(client, 'ci/again')).toBe('ci/again');
});

it.each([
  ['no-namespace', ['deps'], 'invalid_argument'],
  ['ci/', ['deps'], 'invalid_argument'],
  ['ci//a', ['deps'], 'invalid_argument'],
  ['ci/a', [], 'invalid_argument'],
  ['ci/a', [''], 'invalid_argument'],
  ['ci/a', ['absent'], 'failed_precondition'],
])('refuses to save %s with %j', async (key, paths, code) => {
  await expect(client.saveCache(key, paths, { cwd: await jobWith({ 'deps/x': '' }) })).rejects.toMatchObject({ code });
});

it('exits with 0 only for the exact key, and prints the restored one', async () => {
  const cwd = await jobWith({ 'deps/x': 'x'.repeat(5000) });
  const cache = (...args: string[]) => runCairn(['cache', ...args], { server: served.url, cwd });
  const stdout = 'cli/@types/n-1\n';
  expect(await cache('save', 'cli/1', 'deps', 'docs', '--require-all')).toMatchObject({ code: 1 });
  await cache('save', 'cli/strict', 'deps', 'docs');
  expect(await cache('restore', 'cli/strict', 'deps', 'docs', '--require-all')).toMatchObject({ code: 3 });
  expect(await cache('save', 'cli/@types/n-1', 'deps')).toMatchObject({ code: 0 });
  expect(await cache('restore', 'cli/@types/n-1', 'deps')).toMatchObject({ code: 0, stdout });
  expect(await cache('restore', 'cli/2', 'deps', '--fallback=y/\ncli/@types/n-\n', '--fallback=x/')).toMatchObject({
    code: 3,
    stdout,
  });
  expect(await cache('ls', 'dir/cli/@types', '--json')).toMatchObject({
    stdout: expect.stringMatching(/"n-1".*"size":5\d{3},/),
  });
  expect(await cache('rm', 'cli/@types/n-1')).toMatchObject({ code: 0 });
  expect(await cache('restore', 'cli/@types/n-1', 'deps')).toMatchObject({ code: 3, stdout: '' });
});
