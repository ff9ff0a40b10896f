// Keep rules, through the command and a real server.

import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { keepRuleIn } from '../../../src/base/names/namespace.js';
import { mib } from '../../../src/base/units.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';

let work: string;
let server: CairnServerProcess;

beforeAll(async () => {
  work = await mkdtemp(join(tmpdir(), 'cairn-keep-'));
  server = await startCairnServer(['--data', join(work, 'data'), '--audit-log', join(work, 'audit')]);
});

afterAll(async () => {
  await server.stop();
  await rm(work, { recursive: true });
});

const cairn = (line: string) =>
  runCairn(line.split(' '), { server: server.url, cwd: work, env: { XDG_CACHE_HOME: work } });
const urlOf = (name: string) => `${server.url}/files/${name}`;
const versionsOf = async (name: string) => (await cairn(`file versions ${name}`)).stdout.match(/^\d+/gm)!.join();

async function put(name: string, count = 1): Promise<void> {
  for (let i = 0; i < count; i++) await (await fetch(urlOf(name), { method: 'PUT', body: randomBytes(10) })).text();
}

it('says what a rule removes, needs confirmation, and then prunes old and new versions', async () => {
  for (const name of ['a/x', 'a/deep/y', 'ab']) await put(name, 4);
  await mkdir(join(work, 'site'));
  for (const text of ['1', '2', '3']) {
    await writeFile(join(work, 'site', text), text);
    await cairn('sync site --name a/site');
  }
  const refused = await cairn('namespace set a --keep-last 2');
  expect(refused.stderr).toContain('5 old versions (41 B) of 3 files and trees');
  expect([refused.code === 0, (await cairn('namespace ls')).stdout]).toEqual([false, '']);

  expect((await cairn('namespace set a --keep-last 2 --yes')).stdout).toBe('a\tkeeps last 2\n');
  await expect.poll(async () => (await fetch(`${server.url}/trees/@a%2Fsite@1/1`)).status).toBe(410);
  expect((await fetch(`${server.url}/trees/@a%2Fsite@2/1`)).status).toBe(200);
  expect([await versionsOf('a/x'), await versionsOf('a/deep/y'), await versionsOf('ab')]).toEqual([
    '4,3',
    '4,3',
    '4,3,2,1',
  ]);
  await put('a/x');
  await expect.poll(() => versionsOf('a/x')).toBe('5,4');
  await expect
    .poll(() => readFile(join(work, 'audit'), 'utf8'))
    .toMatch(/"keep":{"last":2}.*"method":"keep rule"[^\n]*"name":"a\/x","count":1,"versions":\[3\]/s);
});

it('asks before removing a rule exposes versions to an outer one', async () => {
  await cairn('namespace set b --keep-last 1 --yes');
  await cairn('namespace set b/long --keep-last 500 --yes');
  await put('b/long/x', 150);
  expect((await cairn('namespace set b/long --no-keep')).stderr).toContain('149 old versions');
  await cairn('namespace set b/long --no-keep --yes');
  await expect.poll(() => versionsOf('b/long/x')).toBe('150');
  expect(await cairn('namespace set b --no-keep')).toMatchObject({ code: 0, stdout: 'b\tno settings\n' });
});

it('lets a running download finish', async () => {
  await cairn('namespace set c --keep-last 1 --yes');
  const body = randomBytes(24 * mib);
  await fetch(urlOf('c/x'), { method: 'PUT', body });
  const download = await fetch(urlOf('c/x'));
  await put('c/x');
  await expect.poll(() => versionsOf('c/x')).toBe('2');
  await cairn('gc');
  expect(Buffer.from(await download.arrayBuffer())).toEqual(body);
});

/** Waits until the server has pruned a later write to the namespace. */
async function pruned(namespace: string): Promise<void> {
  const name = `${namespace}/${randomBytes(4).toString('hex')}`;
  await put(name, 3);
  await expect.poll(() => versionsOf(name)).not.toContain('1');
}

it('warns of a move under a rule, and spares the versions', async () => {
  await cairn('namespace set e --keep-last 2 --yes');
  for (const name of ['drafts/x', 'drafts/y', 'drafts/z']) await put(name, 5);
  const moved = await cairn('file mv drafts/x e/');
  const [, at] = /remove 3 old versions after (\S+)\. To keep them, move/.exec(moved.stderr)!;
  expect([moved.code, Math.round((Date.parse(at!) - Date.now()) / 3_600_000)]).toEqual([0, 24]);
  expect((await cairn('file mv drafts/ e/')).stderr).toContain('6 old versions');
  await pruned('e');
  expect(await cairn('file mv e/x drafts/')).toMatchObject({ code: 0, stderr: '' });
  expect([await versionsOf('drafts/x'), await versionsOf('e/y')]).toEqual(['5,4,3,2,1', '5,4,3,2,1']);
  await cairn('file prune e/y --keep-last 1');
  expect(await versionsOf('e/y')).toBe('5');
});

it('warns of a restore under a rule, and spares the versions', async () => {
  await put('f/x', 3);
  await mkdir(join(work, 'tree'));
  for (const text of ['1', '2']) {
    await writeFile(join(work, 'tree', text), text);
    await cairn('sync tree --name f/tree');
  }
  await cairn('backup repository');
  await cairn('namespace set f --keep-last 1 --yes');
  await expect.poll(async () => (await cairn('trees ls f/tree')).stdout).not.toContain('@1');
  const restored = await cairn('restore repository f/x@1 f/x@2 f/tree@1');
  expect(restored).toMatchObject({ code: 0, stderr: expect.stringContaining('remove 3 old versions after') });
  expect((await cairn('file restore f/x 3')).stderr).toContain('3 old versions');
  await pruned('f');
  expect(await versionsOf('f/x')).toBe('6,5,4,3');
  expect((await cairn('trees ls f/tree')).stdout.match(/@\d/g)).toEqual(['@3', '@2']);
  expect(await cairn('trees prune f/tree --keep-last 1 --keep-within 1h')).toMatchObject({ code: 0, stdout: '' });
});

it('keeps a replaced version for its readers with --keep-within', async () => {
  await put('g/timed/x', 2);
  expect(await cairn('namespace set g/timed --keep-last 1 --keep-within 60m --yes')).toMatchObject({
    stdout: 'g/timed\tkeeps last 1 and within 1h\n',
    stderr: expect.stringContaining('now, 1 more when'),
  });
  await cairn('namespace set g --keep-last 1 --yes');
  await put('g/timed/x', 3);
  await pruned('g');
  expect(await cairn('file prune g/timed/x --keep-last 1 --keep-within 1h')).toMatchObject({ code: 0, stdout: '' });
  expect((await fetch(urlOf('g/timed/x?version=1'), { headers: { range: 'bytes=2-3' } })).status).toBe(206);
  await cairn('namespace set g/timed --keep-within 1s --yes');
  await expect.poll(() => versionsOf('g/timed/x')).toBe('5');
});

it('prunes a folder once', async () => {
  for (const name of ['d/x', 'd/deep/y', 'dx']) await put(name, 2);
  expect((await cairn('file prune -r  --keep-last 1')).stderr).toContain('must not be empty');
  expect((await cairn('file prune -r absent --keep-last 1')).stderr).toContain('no folder');
  for (const flags of [' --dry-run', '']) {
    expect((await cairn(`file prune -r d --keep-last 1${flags}`)).stdout.match(/^\S+/gm)).toEqual(['d/deep/y', 'd/x']);
  }
  expect([await versionsOf('d/x'), await versionsOf('dx')]).toEqual(['2', '2,1']);
});

it.each([
  { name: 'a', last: 1 },
  { name: 'a/other/x', last: 2 },
  { name: 'a/own/x', last: 3 },
  { name: 'a/once/x', last: undefined },
  { name: 'a/once/inner/x', last: undefined },
  { name: 'ab', last: undefined },
])('gives $name the rule that keeps $last', ({ name, last }) => {
  const all = [
    { namespace: 'a', keep: { last: 1 } },
    { namespace: 'a/*', keep: { last: 2 } },
    { namespace: 'a/once', isWriteOnce: true },
    { namespace: 'a/once/inner', keep: { last: 4 } },
    { namespace: 'a/own', keep: { last: 3 } },
  ];
  expect(keepRuleIn(all, name)?.last).toBe(last);
});
