// A backup to a place that has lost its repository, as when its disk is not mounted.

import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { startTestServer, testDirectory } from '../../support/servers/tiers.js';

const created = { code: exitCodes.ok, stderr: expect.stringContaining('created a repository') };
const refused = { code: exitCodes.failed, stdout: '', stderr: expect.stringContaining('pass --init') };

async function setUp() {
  const [{ url: server }, cwd] = [await startTestServer({}), await testDirectory()];
  return { cwd, backUp: (...args: string[]) => runCairn(['backup', ...args], { server, cwd }) };
}

it('creates no repository where the server had one, under any spelling of the path', async () => {
  const { cwd, backUp } = await setUp();
  const disk = join(cwd, 'disk');
  expect(await backUp('disk/cairn')).toMatchObject(created);
  await rename(disk, join(cwd, 'unmounted'));
  await mkdir(disk);
  for (const place of ['disk/cairn', './disk/cairn/', join(disk, 'cairn')])
    expect(await backUp(place)).toMatchObject(refused);
  expect(await readdir(disk)).toEqual([]);
  await mkdir(join(disk, 'cairn'));
  expect(await backUp('disk/cairn')).toMatchObject(refused);
  expect(await readdir(join(disk, 'cairn'))).toEqual([]);

  await rm(disk, { recursive: true });
  await rename(join(cwd, 'unmounted'), disk);
  expect(await backUp('disk/cairn')).toMatchObject({
    code: exitCodes.ok,
    stdout: expect.stringMatching(/^2\t/),
    stderr: '',
  });
});

it('creates one in a new place, and with --init in a known one', async () => {
  const { cwd, backUp } = await setUp();
  for (const place of ['first', 'second']) expect(await backUp(place)).toMatchObject(created);
  await rm(join(cwd, 'first'), { recursive: true });
  expect(await backUp('first', '--init')).toMatchObject(created);
  expect(await backUp('first', '--init')).toMatchObject({ stdout: expect.stringMatching(/^2\t/), stderr: '' });
});

it('remembers the place of a repository that it has not created there', async () => {
  const { cwd, backUp } = await setUp();
  await backUp('first');
  await rename(join(cwd, 'first'), join(cwd, 'moved'));
  expect(await backUp('moved')).toMatchObject({ code: exitCodes.ok, stderr: '' });
  await rm(join(cwd, 'moved'), { recursive: true });
  expect(await backUp('moved')).toMatchObject(refused);
});
