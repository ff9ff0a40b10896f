import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const work = suiteDirectory('pin');
let server: CairnServerProcess;

const run = (...args: string[]) => runCairn(args, { server: server.url });
const printed = async (...args: string[]) => {
  const { code, stdout, stderr } = await run(...args);
  expect({ code, stderr }).toMatchObject({ code: exitCodes.ok });
  return stdout.trimEnd();
};

beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

it('protects and lists pinned blobs', async () => {
  const film = join(work, 'film');
  writeFileSync(film, 'a film');
  const [blob] = (await printed('put', film)).split(' ');
  await printed('file', 'put', film);
  const manifest = (await printed('file', 'info', 'film')).match(/^manifest\t(.*)$/m)![1]!;
  const time = '\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\dZ';
  const lines = new RegExp(`^release\t${time}\tblob\t${blob}\nrelease\t${time}\tfile\t${manifest}$`);
  expect(await printed('pin', 'add', 'release', blob!, manifest)).toMatch(lines);
  await printed('file', 'rm', 'film');
  expect((await run('rm', blob!)).stderr).toContain('referenced by the pin "release"');
  expect(await printed('why', manifest)).toBe(`${manifest} is referenced by the pin "release"`);
  expect(
    (await printed('pin', '--json'))
      .split('\n')
      .map((line) => JSON.parse(line).kind)
      .sort(),
  ).toEqual(['blob', 'file']);
  await printed('pin', 'rm', 'release', manifest);
  expect(await printed('pin', 'ls', 'release')).toMatch(/\tblob\t/);
  await printed('pin', 'rm', 'release');
  expect(await printed('rm', blob!)).toBe(blob);
  expect((await run('pin', 'rm', 'release')).code).toBe(exitCodes.notFound);
});

it('reports each failure and pins the rest', async () => {
  writeFileSync(join(work, 'other'), 'other');
  const [blob] = (await printed('put', join(work, 'other'))).split(' ');
  const { code, stdout, stderr } = await run('pin', 'add', 'some', 'f'.repeat(64), blob!);
  expect([code, stdout]).toEqual([exitCodes.notFound, expect.stringContaining(blob!)]);
  expect(stderr).toContain('not found');
  expect((await run('pin', 'add', blob!, blob!)).code).toBe(exitCodes.usage);
});
