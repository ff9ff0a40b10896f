import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

/** Their digests share the first eight digits. */
const alike = { texts: ['41092', '52490'], digits: 'ca89fb24' };

const work = suiteDirectory('digits');
let server: CairnServerProcess;

const run = (args: string[], input = '') => runCairn(args, { server: server.url, input });
const put = async (text: string) => (await run(['put', '-'], text)).stdout.split(' ')[0]!;
const digitsOf = (digest: string, count = 8) => digest.slice(7, 7 + count);

beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
});
afterAll(() => server.stop());

it('resolves a digest prefix', async () => {
  const digest = await put('hello');
  await put('something else');
  const digits = digitsOf(digest);
  expect((await run(['get', digits])).stdout).toBe('hello');
  expect((await run(['get', digits.toUpperCase()])).stdout).toBe('hello');
  expect((await run(['stat', `blake3:${digits}`, digitsOf(digest, 63)])).stdout).toBe(`${digest} 5\n`.repeat(2));
  expect((await run(['path', digits])).stderr).toContain(digest);
  const empty = await put('');
  expect((await run(['stat', digitsOf(empty)])).stdout).toBe(`${empty} 0\n`);
});

it('rejects a prefix that is too short or unknown', async () => {
  for (const command of ['get', 'stat', 'rm', 'ls']) {
    const { code, stdout, stderr } = await run([command, 'blake3:ea8f163']);
    expect({ code, stdout }).toEqual({ code: exitCodes.usage, stdout: '' });
    expect(stderr).toContain('8 digits');
    expect((await run([command, '00000000'])).code).toBe(exitCodes.notFound);
    expect((await run([command, 'ffffffff'])).code).toBe(exitCodes.notFound);
  }
  expect((await run(['rm', '-f', '00000000'])).code).toBe(exitCodes.ok);
});

it('lists the candidates of an ambiguous prefix, and changes nothing', async () => {
  const [first, second] = [await put(alike.texts[0]!), await put(alike.texts[1]!)];
  const other = await put('other');
  expect([digitsOf(first), digitsOf(second)]).toEqual([alike.digits, alike.digits]);
  for (const command of ['get', 'stat', 'rm', 'cat']) {
    const { code, stdout, stderr } = await run(
      command === 'cat' ? ['cat', alike.digits, 'a'] : [command, alike.digits],
    );
    expect({ code, stdout }).toEqual({ code: exitCodes.usage, stdout: '' });
    for (const digest of [first, second]) expect(stderr).toContain(`${digest} 5\n`);
  }
  expect((await run(['rm', digitsOf(other), alike.digits])).code).toBe(exitCodes.usage);
  expect((await run(['stat', other])).code).toBe(exitCodes.ok);
  // The error names the deleted blob.
  expect((await run(['rm', digitsOf(second, 9), digitsOf(other)])).stdout).toBe(`${second}\n${other}\n`);
  expect((await run(['get', alike.digits])).stdout).toBe(alike.texts[0]);
});

it('resolves a tree by digest prefix, unless a tree has that name', async () => {
  const folder = join(work, 'folder');
  mkdirSync(folder);
  writeFileSync(join(folder, 'a'), 'a');
  const sync = async (...args: string[]) => (await run(['sync', folder, ...args])).stdout.split(' ')[0]!.trim();
  const tree = await sync();
  const digits = digitsOf(tree);
  expect((await run(['cat', digits, 'a'])).stdout).toBe('a');
  expect((await run(['diff', digits, tree])).code).toBe(exitCodes.ok);
  expect((await run(['checkout', digits, join(work, 'copy')])).code).toBe(exitCodes.ok);
  expect((await run(['verify', digits, join(work, 'copy')])).code).toBe(exitCodes.ok);
  writeFileSync(join(folder, 'b'), 'b');
  await sync('--name', digits);
  expect((await run(['cat', digits, 'b'])).stdout).toBe('b');
  expect((await run(['cat', `blake3:${digits}`, 'b'])).code).toBe(exitCodes.notFound);
});
