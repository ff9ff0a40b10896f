// Which local users can read a data directory, and what `cairn path` tells the others.

import { chmod, chown, mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { runCairn, runsAs, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const work = suiteDirectory('path');
const usualUmask = { ownProcess: true, entry: ['sh', '-c', 'umask 022; exec "$@"', 'sh'] } as const;
const nobody = 65_534;

const modeOf = async (path: string) => ((await stat(path)).mode & 0o777).toString(8);

async function start(data: string) {
  const server = await startCairnServer(['--data', data, '--workers', '0'], usualUmask);
  onTestFinished(async () => void (await server.stop()));
  return server;
}

it('closes a new data directory to other users, but not its parents, and keeps a later mode', async () => {
  const data = join(work, 'parent', 'data');
  await (await start(data)).stop();
  expect([await modeOf(join(work, 'parent')), await modeOf(data)]).toEqual(['755', '750']);
  await chmod(data, 0o755);
  await start(data);
  expect(await modeOf(data)).toBe('755');
});

it('closes an empty directory that becomes a store, and no directory that it refuses', async () => {
  const data = join(work, 'made', 'before');
  await mkdir(data, { recursive: true });
  for (const each of [join(work, 'made'), data]) await chmod(each, 0o755);
  const addUser = (directory: string) =>
    runCairn(['user', 'add', 'root', '--role', 'admin', '--data', directory], { input: 'correct horse\n' });
  expect([(await addUser(data)).code, await modeOf(data)]).toEqual([exitCodes.ok, '750']);
  expect([(await addUser(join(work, 'made'))).code, await modeOf(join(work, 'made'))]).toEqual([
    exitCodes.failed,
    '755',
  ]);
});

it.runIf(process.getuid?.() === 0 && runsAs(nobody))(
  "prints a path for the server's user and group, and the mode for others",
  async () => {
    await chmod(work, 0o755);
    const data = join(work, 'shared');
    const { url: server } = await start(data);
    const [digest] = (await runCairn(['put', '-'], { server, input: 'large'.repeat(100_000) })).stdout.split(' ');
    const path = (options = {}) => runCairn(['path', digest!], { server, cwd: work, ...options });
    const printed = { code: exitCodes.ok, stdout: expect.stringContaining(data) };
    expect(await path()).toMatchObject(printed);
    const refused = { code: exitCodes.failed, stdout: '', stderr: expect.stringContaining(`${data} has mode 750`) };
    expect(await path({ uid: nobody })).toMatchObject(refused);
    await chown(data, 0, nobody);
    expect(await path({ uid: nobody })).toMatchObject(printed);
  },
);
