import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/cairn-process.js';
import { silentUrl } from '../support/silent-address.js';
import { suiteDirectory } from '../support/suite-directory.js';

const work = suiteDirectory('stream');
let server: CairnServerProcess;
beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

const run = (args: readonly string[], input = '') => runCairn(['stream', ...args], { server: server.url, input });
const printed = async (args: readonly string[], input?: string) => {
  const { code, stdout, stderr } = await run(args, input);
  expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
  return stdout;
};

it('publishes, follows, ends and removes a stream', async () => {
  expect(await printed(['publish', 'log', '--keep-live', '--type', 'text/plain'], 'hel')).toBe('');
  const following = printed(['follow', 'log', '--from', '1']);
  expect(await printed(['ls'])).toBe('live\t3\tlog\n');
  const digest = 'blake3:ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f';
  expect(await printed(['publish', 'log'], 'lo')).toBe(`${digest} 5\n`);
  expect(await following).toBe('ello');
  expect(await printed(['status', 'log'])).toMatch(/^key\tlog\nstate\tover\nsize\t5\n.*type\ttext\/plain\n/s);
  expect(JSON.parse(await printed(['stop', 'log', '--json']))).toEqual({ digest, size: 5 });
  expect(await printed(['follow', 'log'])).toBe('hello');
  await printed(['rm', 'log']);
  expect(await printed(['ls'])).toBe('');
});

it('fails over to the next server', async () => {
  const result = await runCairn(['stream', 'ls'], { server: `${silentUrl}, ${server.url}` });
  expect(result).toMatchObject({ code: exitCodes.ok, stderr: '' });
});

it.each([
  { args: ['follow', 'none'], code: exitCodes.notFound, message: 'stream "none" not found' },
  {
    args: ['follow', 'none', '--from', 'x'],
    code: exitCodes.usage,
    message: '--from "x" is not a non-negative integer',
  },
  {
    args: ['follow', 'none', '--from', '1', '--now'],
    code: exitCodes.usage,
    message: '--from and --now are mutually exclusive',
  },
  { args: ['stop', 'none'], code: exitCodes.notFound, message: 'not found' },
  { args: ['publish', 'new', '/no/such/file'], code: exitCodes.failed, message: 'cannot read /no/such/file' },
  { args: ['publish', ''], code: exitCodes.usage, message: 'stream key must be' },
])('refuses $args', async ({ args, code, message }) => {
  expect(await run(args)).toMatchObject({ code, stderr: expect.stringContaining(message) });
});
