import { execFileSync, spawn } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { commandLimits } from '../../src/base/limits/command.js';
import type { TransferCounts } from '../../src/cli/delta/transfer-meter.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type CuttingProxy, startCuttingProxy } from '../support/network/cutting-proxy.js';
import { flipInSevens } from '../support/network/flip-in-sevens.js';
import {
  bundledCairn,
  type CairnServerProcess,
  finished,
  runCairn,
  spawnCairn,
  startCairnServer,
} from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

/** Larger than one range request. */
const bytes = seededRandom(3).bytes(9_000_000);
const small = Buffer.from('a small blob');
const name = formatHash(digestBlob(bytes).hash);
const partial = `file.cairn-${name.slice(7, 39)}.part`;
const smallName = formatHash(digestBlob(small).hash);
const emptyName = formatHash(digestBlob(new Uint8Array(0)).hash);

const directory = suiteDirectory('get-test');
let server: CairnServerProcess;
let proxy: CuttingProxy;
let work: string;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
  await runCairn(['put', '-'], { server: server.url, input: bytes });
  await runCairn(['put', '-'], { server: server.url, input: small });
});

afterAll(() => server.stop());

beforeEach(async () => {
  work = await mkdtemp(join(directory, 'work-'));
  proxy = await startCuttingProxy(server.url);
  return () => proxy.close();
});

const run = (args: readonly string[], { ownProcess = false } = {}) =>
  runCairn(['get', ...args], { server: proxy.url, cwd: work, ownProcess });

describe('get', () => {
  it('writes a blob to standard output, and nothing else', async () => {
    for (const [which, want] of [
      [name, bytes],
      [smallName.slice(7), small],
      [emptyName, new Uint8Array(0)],
    ] as const) {
      const { code, bytes: got, stderr } = await run([which], { ownProcess: true });
      expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
      expect(Buffer.compare(got, want)).toBe(0);
    }
  });

  it.each([
    { range: '0:5', want: [0, 5] },
    { range: '8999990:', want: [8_999_990, 9_000_000] },
    { range: '8999990', want: [8_999_990, 9_000_000] },
    { range: '345678:8499999', want: [345_678, 8_845_677] },
    { range: '9000000:0', want: [0, 0] },
  ])('reads the range $range', async ({ range, want }) => {
    const { code, bytes: got } = await run([name, '--range', range]);
    expect(code).toBe(exitCodes.ok);
    expect(Buffer.compare(got, bytes.subarray(...want))).toBe(0);
    expect((await run([name, '--range', range, '--jobs', '3', '-o', 'part'])).code).toBe(exitCodes.ok);
    expect(Buffer.compare(await readFile(join(work, 'part')), bytes.subarray(...want))).toBe(0);
  });

  it('reads a file by the digest of its manifest', async () => {
    const env = { server: server.url };
    const film = bytes.subarray(0, 3_000_000);
    await runCairn(['file', 'put', '-', '--name', 'film'], { ...env, input: film });
    const { manifest } = JSON.parse((await runCairn(['file', 'info', 'film', '--json'], env)).stdout);
    const part = await run([manifest, '--file', '--range', '1234567:999999']);
    expect(part.code).toBe(exitCodes.ok);
    expect(part.bytes.equals(film.subarray(1_234_567, 2_234_566))).toBe(true);
    expect((await run([manifest, '--file', '-o', 'file'])).code).toBe(exitCodes.ok);
    expect((await readFile(join(work, 'file'))).equals(film)).toBe(true);
    expect((await run([smallName, '--file'])).code).toBe(exitCodes.usage);
    expect((await run([manifest, '--file', '--jobs', '2', '-o', 'file'])).code).toBe(exitCodes.usage);
  });

  it.each(['1', '3'])('with --verify and %s jobs detects corruption in transit', async (jobs) => {
    const sevens = Buffer.alloc(9_000_000, 7);
    const { stdout } = await runCairn(['put', '-'], { server: server.url, input: sevens });
    const get = [stdout.slice(0, 71), '--range', '10:', '--jobs', jobs, '-o', 'file', '--compression', 'never'];
    expect((await run([...get, '--verify'])).code).toBe(exitCodes.ok);
    expect((await readFile(join(work, 'file'))).equals(sevens.subarray(10))).toBe(true);
    await rm(join(work, 'file'));
    proxy.alter = flipInSevens(5_000_000);
    expect((await run([...get, '--verify'])).code).toBe(exitCodes.corrupt);
    expect(await readdir(work)).toEqual([]);
    proxy.alter = flipInSevens(5_000_000);
    expect((await run(get)).code).toBe(exitCodes.ok);
  });

  it('reports a missing blob and an invalid range', async () => {
    expect((await run([formatHash(digestBlob(Buffer.from('no')).hash)])).code).toBe(exitCodes.notFound);
    expect((await run([name, '--range', '9000001:'])).code).toBe(exitCodes.usage);
    expect((await run([name, '--range', '0:9000001'])).code).toBe(exitCodes.usage);
    expect((await run([name, '-o', 'no-folder/file'])).code).toBe(exitCodes.failed);
  });

  it.each(['1', '4'])('overwrites a file with %s jobs, and leaves no temporary file', async (jobs) => {
    await writeFile(join(work, 'file'), 'old');
    const { code, stdout, stderr } = await run([name, '--jobs', jobs, '-o', 'file']);
    expect({ code, stdout, stderr }).toEqual({ code: exitCodes.ok, stdout: '', stderr: '' });
    expect(Buffer.compare(await readFile(join(work, 'file')), bytes)).toBe(0);
    expect(await readdir(work)).toEqual(['file']);
    const json = await run([smallName, '--jobs', jobs, '-o', 'file', '--json']);
    expect(JSON.parse(json.stdout)).toMatchObject({ digest: smallName, size: small.length });
  });

  it('writes to devices, and to standard output by any of its paths', async () => {
    execFileSync('mkfifo', [join(work, 'pipe')]);
    const reader = spawn('cat', [join(work, 'pipe')]);
    const read = finished(reader);
    expect(await run([smallName, '--jobs', '2', '-o', 'pipe'])).toMatchObject({ code: exitCodes.ok, stdout: '' });
    expect(await read).toMatchObject({ stdout: String(small) });
    for (const output of ['-', '/dev/stdout']) {
      expect(await run([smallName, '--json', '-o', output])).toMatchObject({ code: 0, stdout: String(small) });
    }
    expect(await readdir(work)).toEqual(['pipe']);
  });

  it('reports a full standard output, even after a short last write', async () => {
    const limited = 'ulimit -f 8; exec "$0" "$@" > file';
    const args = ['-c', limited, process.execPath, bundledCairn, 'get', name, '--range', '0:10000'];
    const child = spawn('sh', args, { cwd: work, env: { ...process.env, CAIRN_SERVER: server.url } });
    expect(await finished(child)).toMatchObject({
      code: exitCodes.failed,
      stderr: expect.stringMatching(/^cairn: standard output .*\n$/),
    });
  });

  it.each(['1', '3'])('resumes after a broken connection, with %s jobs', async (jobs) => {
    proxy.cutAfterBytes = 5_000_000;
    const { code, stderr } = await run([name, '--jobs', jobs, '-o', 'file']);
    expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
    expect(Buffer.compare(await readFile(join(work, 'file')), bytes)).toBe(0);
    expect(proxy.connectionCount).toBeGreaterThan(1);
  });

  it('also resumes when writing to standard output', async () => {
    proxy.cutAfterBytes = 5_000_000;
    const { code, bytes: got } = await run([name]);
    expect(code).toBe(exitCodes.ok);
    expect(Buffer.compare(got, bytes)).toBe(0);
  });

  /** Starts a download, and waits until it has written some bytes. The proxy stalls, so it cannot finish. */
  async function startStalled(jobs: string) {
    proxy.bytesUntilStall = 3_000_000;
    const child = spawnCairn(['get', name, '--jobs', jobs, '-o', 'file'], { server: proxy.url, cwd: work });
    const ended = finished(child);
    const hasBytes = async () =>
      (await readFile(join(work, partial))).subarray(0, 100_000).equals(bytes.subarray(0, 100_000));
    await expect.poll(hasBytes).toBe(true);
    return { child, ended };
  }

  /** Downloads past the proxy, and checks the file. */
  async function complete(...flags: string[]): Promise<TransferCounts> {
    const { stdout, stderr } = await runCairn(['get', name, '-o', 'file', '--json', ...flags], {
      server: server.url,
      cwd: work,
    });
    expect(stderr).toBe('');
    expect(Buffer.compare(await readFile(join(work, 'file')), bytes)).toBe(0);
    return JSON.parse(stdout).transfer;
  }

  it.each(['1', '3'])(
    'keeps the old file when interrupted with %s jobs, and continues in the next run',
    async (jobs) => {
      await writeFile(join(work, 'file'), 'old');
      const { child, ended } = await startStalled(jobs);
      child.kill('SIGINT');
      const { code, stdout, stderr } = await ended;
      expect({ code, stdout, stderr }).toEqual({ code: exitCodes.interrupted, stdout: '', stderr: '' });
      expect(await readdir(work)).toEqual(['file', partial]);
      expect(await readFile(join(work, 'file'), 'utf8')).toBe('old');
      expect((await complete()).reusedBytes).toBeGreaterThan(99_000);
      expect(await readdir(work)).toEqual(['file']);
    },
  );

  it("leaves a running download's file alone, and continues it after a kill", async () => {
    const { child, ended } = await startStalled('1');
    // A stopped process cannot time out.
    child.kill('SIGSTOP');
    const second = await complete().finally(() => child.kill('SIGKILL'));
    expect(second.reusedBytes).toBe(0);
    await ended;
    await rm(join(work, 'file'));
    expect((await complete('--verify')).reusedBytes).toBeGreaterThan(99_000);
    expect(await readdir(work)).toEqual(['file']);
  });

  it('fetches only the gaps that concurrent jobs have left', async () => {
    const left = Buffer.from(bytes.subarray(0, 8_900_000)).fill(0, 8_000_000, commandLimits.downloadPartBytes);
    await writeFile(join(work, partial), left);
    expect((await complete('--jobs', '2')).receivedBytes).toBeLessThan(600_000);
  });

  it.each([
    ['is damaged', () => Buffer.from(bytes.subarray(0, 8_900_000)).fill(1, 10, 20)],
    ['is too long', () => Buffer.concat([bytes, small])],
  ])('starts again if the partial file %s', async (_, content) => {
    await writeFile(join(work, partial), content());
    expect((await complete()).reusedBytes).toBe(0);
    expect(await readdir(work)).toEqual(['file']);
  });

  it('leaves no partial file of a delta, which is cheaper to repeat', async () => {
    await writeFile(join(work, 'file'), bytes.subarray(0, 3_000_000));
    proxy.bytesUntilStall = 1_000_000;
    const child = spawnCairn(['get', name, '-o', 'file'], { server: proxy.url, cwd: work });
    const ended = finished(child);
    const writtenBytes = async () => (await stat(join(work, (await readdir(work))[1]!))).size;
    await expect.poll(writtenBytes).toBeGreaterThan(0);
    child.kill('SIGINT');
    await ended;
    expect(await readdir(work)).toEqual(['file']);
  });
});
