// Keep rules, through the command and a real server.

import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { keepRuleIn } from '../../../src/base/names/namespace.js';
import { mib } from '../../../src/base/units.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/cairn-process.js';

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
  await expect.poll(async () => (await fetch(`${server.url}/trees/@a%2Fsite@1/1`)).status).toBe(404);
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
