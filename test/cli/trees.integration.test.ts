// Named trees: created by sync and `cairn trees`, and accepted by every command that takes a tree.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';

let directory: string;
let work: string;
let server: CairnServerProcess;
/** Digests of the versions of `docs`. */
const docs: string[] = [];

const run = (...args: string[]) =>
  runCairn(args, { server: server.url, env: { XDG_CACHE_HOME: join(directory, 'cache') } });
const printed = async (...args: string[]) => {
  const { code, stdout, stderr } = await run(...args);
  expect({ code, stderr }).toMatchObject({ code: exitCodes.ok });
  return stdout.trimEnd();
};

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-trees-'));
  work = mkdtempSync(join(directory, 'work-'));
  server = await startCairnServer(['--data', join(directory, 'data')]);
  for (const content of ['first', 'second']) {
    writeFileSync(join(work, 'file'), content);
    const { stdout, stderr } = await run('sync', work, '--name', 'docs');
    expect(stderr).toContain(`as docs@${docs.length + 1}\n`);
    docs.push(stdout.trimEnd());
  }
});

afterAll(async () => {
  await server.stop();
  rmSync(directory, { recursive: true, force: true });
});

it('lists names and versions', async () => {
  const time = '\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\dZ';
  const line = (version: number, bytes: number) =>
    `docs@${version}\t${time}\t${bytes}\t${hostname()}\t${docs[version - 1]}`;
  expect(await printed('trees')).toMatch(new RegExp(`^${line(2, 6)}$`));
  expect(await printed('trees', 'docs')).toMatch(new RegExp(`^${line(2, 6)}\n${line(1, 5)}$`));
  expect(JSON.parse(await printed('trees', '--json'))).toMatchObject({ name: 'docs', version: 2, tree: docs[1] });
  expect((await run('trees', 'other')).code).toBe(exitCodes.notFound);
});

it('takes "list" for "ls", even if a tree has that name', async () => {
  const version = await printed('trees', 'set', 'list', 'docs');
  expect(await printed('trees', 'list')).toBe(await printed('trees'));
  expect(await printed('trees', 'ls', 'list')).toBe(version);
  await printed('trees', 'rm', 'list');
});

it('accepts a name wherever a tree is expected', async () => {
  const today = new Date().toISOString().slice(0, 10);
  const copy = join(directory, 'copy');
  expect(await printed('cat', 'docs@1', 'file')).toBe('first');
  expect(await printed('cat', `docs@${today}`, 'file')).toBe('second');
  expect(await printed('ls', 'docs')).toBe(await printed('ls', docs[1]!));
  expect((await run('diff', 'docs@1', 'docs')).stdout).toBe('M file\n');
  await printed('checkout', 'docs@1', copy);
  expect((await run('verify', 'docs', copy)).stdout).toBe('content file\n');
  expect((await run('cat', 'docs@2000-01-01', 'file')).code).toBe(exitCodes.notFound);
  expect((await run('ls', './name')).code).toBe(exitCodes.usage);
});

it('refuses to rm blobs of a named tree, and names the reference', async () => {
  const loose = join(directory, 'loose');
  writeFileSync(loose, 'loose');
  const [digest] = (await printed('put', loose)).split(' ');
  const [, , needed] = (await printed('ls', 'docs@1')).split(' ');
  const { code, stdout, stderr } = await run('rm', needed!, digest!);
  expect({ code, stdout }).toEqual({ code: exitCodes.failed, stdout: '' });
  expect(stderr).toBe(
    `cairn: ${needed} is referenced by "file" of the tree "docs@1": use force to delete it\nnothing was deleted\n`,
  );
});

it('rejects an invalid name before reading anything', async () => {
  const { code, stdout, stderr } = await run('sync', work, '--name', 'docs@3');
  expect({ code, stdout }).toEqual({ code: exitCodes.usage, stdout: '' });
  expect(stderr).not.toContain('uploaded');
});

it('prunes by policy, and prints the versions or the reason for keeping them', async () => {
  for (const tree of ['docs@1', 'docs@2', 'docs@1']) await printed('trees', 'set', 'old', tree);
  const unruled = await run('trees', 'prune', 'old');
  expect(unruled).toMatchObject({ code: exitCodes.usage, stdout: '' });
  expect(unruled.stderr).toContain('nothing was removed');
  const named = async (...args: string[]) =>
    (await printed('trees', ...args)).split('\n').map((line) => line.split('\t')[0]);
  expect(await named('prune', 'old', '--keep-last', '2', '--dry-run')).toEqual(['old@1']);
  expect(await named('prune', 'old', '--keep-daily', '30')).toEqual(['old@2', 'old@1']);
  expect(await named('old')).toEqual(['old@3']);
  await printed('trees', 'rm', 'old');
});

it('sets and removes names, and includes them in a metadata export', async () => {
  await printed('trees', 'set', 'kept', 'docs@1', '--if-version', '0');
  expect((await run('trees', 'set', 'kept', 'docs', '--if-version', '0')).code).toBe(exitCodes.failed);
  const listed = await printed('trees');
  const exported = join(directory, 'export');
  writeFileSync(exported, `${await printed('meta', 'export')}\n`);
  await printed('trees', 'rm', 'docs@2', 'kept');
  expect((await printed('trees')).split('\t')[0]).toBe('docs@1');
  await printed('meta', 'import', exported);
  expect(await printed('trees')).toBe(listed);
  expect(await printed('cat', 'kept', 'file')).toBe('first');
});
