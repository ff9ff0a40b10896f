import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const work = suiteDirectory('block');
let server: CairnServerProcess;
beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

const run = (args: readonly string[], input?: string) =>
  runCairn(['block', ...args], { server: server.url, ...(input !== undefined && { input: Buffer.from(input) }) });
const printed = async (args: readonly string[], input?: string) => {
  const { code, stdout, stderr } = await run(args, input);
  expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
  return stdout;
};

it('writes blocks, and reads current and earlier versions', async () => {
  const file = join(work, 'file');
  writeFileSync(file, 'abcdefgh');
  expect(await printed(['write', '7', file, '--size', '3'])).toBe('0\n1\n2\n');
  expect(await printed(['write', '7', '--at', '1'], 'DEF!')).toBe('1\n');
  expect(await printed(['write', '7', '--at', '4'], 'z')).toBe('4\n');
  expect(await printed(['read', '7'])).toBe('abcDEF!ghz');
  expect(await printed(['read', '7', '--first', '1', '--last', '2', '--file-version', '1'])).toBe('defgh');
  const out = join(work, 'out');
  await printed(['read', '7', '-o', out]);
  expect(readFileSync(out, 'utf8')).toBe('abcDEF!ghz');
  const time = '\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\dZ';
  expect(await printed(['versions', '7'])).toMatch(
    new RegExp(`^3\t${time}\t5\t10\n2\t${time}\t3\t9\n1\t${time}\t3\t8\n$`),
  );
  expect(await printed(['prune', '7', '--keep-last', '2'])).toMatch(/^1\t/);
  expect(JSON.parse((await printed(['versions', '7', '--json'])).split('\n')[1]!)).toMatchObject({
    version: 2,
    end: 3,
  });
});

it('lists files, and deletes one with all its versions', async () => {
  const largest = '18446744073709551615';
  for (const [ino, text] of [
    ['20', 'a'],
    ['20', 'bb'],
    [largest, 'c'],
  ] as const)
    await printed(['write', ino], text);
  expect(await printed(['ls'])).toMatch(new RegExp(`^20\t2\t\\S+\t2\t3\n${largest}\t1\t`, 'm'));
  await printed(['rm', '20']);
  expect(await printed(['ls'])).not.toMatch(/^20\t/m);
  expect((await run(['rm', '20'])).code).toBe(exitCodes.notFound);
  await printed(['write', '20'], 'new');
  expect(await printed(['versions', '20'])).toMatch(/^1\t\S+\t1\t3\n$/);
});

it.each([
  { args: ['read', '8'], code: exitCodes.notFound, message: 'file 8 not found' },
  { args: ['write', 'x'], code: exitCodes.usage, message: '"x" is not a valid file number' },
  { args: ['write', '8', '--size', '4MiB'], code: exitCodes.usage, message: 'the block size must be between 1 and' },
  { args: ['write', '8', join(work, 'none')], code: exitCodes.failed, message: 'none' },
  { args: ['prune', '8'], code: exitCodes.usage, message: 'nothing was removed' },
])('refuses $args', async ({ args, code, message }) => {
  const result = await run(args, '');
  expect(result).toMatchObject({ code, stderr: expect.stringContaining(message) });
  expect((await run(['versions', '8'])).code).toBe(exitCodes.notFound);
});
