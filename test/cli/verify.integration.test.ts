// cairn slice, and cairn verify with files. test/cli/checkout/verify-directory.integration.test.ts has it with directories.

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { formatHash, hashHex } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type CuttingProxy, startCuttingProxy } from '../support/network/cutting-proxy.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const bytes = seededRandom(8).bytes(2_500_000);
const name = formatHash(digestBlob(bytes).hash);
const other = formatHash(digestBlob(new Uint8Array(1)).hash);

const work = suiteDirectory('verify-file');
let server: CairnServerProcess;
/** Counts connections, for commands that must not contact a server. */
let unasked: CuttingProxy;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data')]);
  await runCairn(['put', '-'], { server: server.url, input: bytes });
  await writeFile(join(work, 'file'), bytes);
  unasked = await startCuttingProxy(server.url);
});

afterEach(() => expect(unasked.connectionCount).toBe(0));

afterAll(async () => {
  await unasked.close();
  await server.stop();
});

const run = (args: readonly string[], { asks = false, input }: { asks?: boolean; input?: Uint8Array } = {}) =>
  runCairn(args, { server: asks ? server.url : unasked.url, cwd: work, ...(input && { input }) });

it('checks a file against a digest', async () => {
  expect(await run(['verify', 'file', name])).toMatchObject({
    code: exitCodes.ok,
    stdout: '',
    stderr: `file is ${name}\n`,
  });
  expect((await run(['verify', '-', name.slice(7).toUpperCase()], { input: bytes })).code).toBe(exitCodes.ok);
  expect((await run(['verify', 'file', name.slice(7, 15)], { asks: true })).code).toBe(exitCodes.ok);
  expect(await run(['verify', 'file', other])).toMatchObject({
    code: exitCodes.corrupt,
    stderr: `cairn: file has the digest ${name}, expected ${other}\n`,
  });
  expect((await run(['verify', 'no-file', name])).code).toBe(exitCodes.failed);
});

it('still treats a directory named like a digest as a directory', async () => {
  const directory = hashHex(digestBlob(bytes).hash);
  await mkdir(join(work, directory));
  const synced = await run(['sync', directory], { asks: true });
  const tree = /blake3:[0-9a-f]{64}/.exec(synced.stdout)![0];
  expect((await run(['verify', tree, directory], { asks: true })).stderr).toMatch(/^0 entries: 0 differences/);
});

it.each([
  { range: '1000000:77', want: [1_000_000, 1_000_077] },
  { range: '2499999', want: [2_499_999, 2_500_000] },
  { range: undefined, want: [0, 2_500_000] },
])('decodes a slice of $range without a server', async ({ range, want }) => {
  const options = range === undefined ? [] : ['--range', range];
  expect(await run(['slice', name, ...options, '-o', 'slice'], { asks: true })).toMatchObject({ code: 0, stderr: '' });
  const opened = await run(['verify', 'slice', name, '--slice', range ?? '0']);
  expect(opened.code).toBe(exitCodes.ok);
  expect(Buffer.compare(opened.bytes, bytes.subarray(...want))).toBe(0);
  const { bytes: printed } = await run(['slice', name, ...options], { asks: true });
  expect(printed.equals(await readFile(join(work, 'slice')))).toBe(true);
});

it('rejects a slice that is modified, or of another range or blob, and writes no file', async () => {
  const { bytes: slice } = await run(['slice', name, '--range', '500000:100000'], { asks: true });
  const changed = Buffer.from(slice);
  changed[changed.length - 1]! ^= 1;
  for (const { input, digest, range } of [
    { input: changed, digest: name, range: '500000:100000' },
    { input: slice, digest: name, range: '0:100000' },
    { input: slice, digest: other, range: '500000:100000' },
  ]) {
    const refused = await run(['verify', '-', digest, '--slice', range, '-o', 'part'], { input });
    expect(refused.code).toBe(exitCodes.corrupt);
  }
  expect(await readdir(work)).not.toContain('part');
  expect((await run(['verify', 'file', name, '-o', 'part'])).code).toBe(exitCodes.usage);
});
