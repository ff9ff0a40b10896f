import { appendFile, mkdir, mkdtemp, open, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import {
  type CairnServerProcess,
  finished,
  runCairn,
  spawnCairn,
  startCairnServer,
} from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('put-test');
let server: CairnServerProcess;
let work: string;
let temporary: string;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
});

afterAll(() => server.stop());

beforeEach(async () => {
  work = await mkdtemp(join(directory, 'work-'));
  temporary = await mkdtemp(join(directory, 'temporary-'));
});

const run = (args: readonly string[], input?: string | Uint8Array) =>
  runCairn(args, { server: server.url, input, cwd: work, temporary });

function lineOf(name: string, bytes: Uint8Array): string {
  return `${formatHash(digestBlob(bytes).hash)} ${bytes.length} ${name}`;
}

/** Writes files of many sizes for a seed, and returns the lines that put should print. */
async function makeFiles(count: number, seed: number): Promise<{ names: string[]; lines: string[] }> {
  const random = seededRandom(seed);
  const names: string[] = [];
  const lines: string[] = [];
  for (let i = 0; i < count; i++) {
    const name = `file ${i}`;
    const bytes = random.bytes(i % 50 === 3 ? random.between(100_000, 3_000_000) : random.between(0, 3000));
    await writeFile(join(work, name), bytes);
    names.push(name);
    lines.push(lineOf(name, bytes));
  }
  return { names, lines };
}

const temporaryLeft = () => readdir(temporary);

describe('put', () => {
  it('prints a line for each file in argument order and sends what is missing', async () => {
    const { names, lines } = await makeFiles(300, 1);
    const first = await run(['put', ...names]);
    expect(first.stdout.trimEnd().split('\n')).toEqual(lines);
    expect(first.code).toBe(exitCodes.ok);
    expect(first.stderr).toMatch(/^put 300 files: \d+ uploaded \(.*\), \d+ already there, in .* s\n$/);
    const second = await run(['put', ...names]);
    expect(second.stdout).toBe(first.stdout);
    expect(second.stderr).toMatch(/^put 300 files: 0 uploaded \(0 B\), 300 already there/);
  });

  it('prints JSON', async () => {
    const bytes = Buffer.from('json');
    await writeFile(join(work, 'a'), bytes);
    const objectOf = async () => JSON.parse((await run(['put', '--json', 'a'])).stdout);
    const digest = formatHash(digestBlob(bytes).hash);
    expect(await objectOf()).toEqual({ digest, size: 4, name: 'a', status: 'uploaded' });
    expect(await objectOf()).toEqual({ digest, size: 4, name: 'a', status: 'present' });
    const { stderr } = await run(['put', '--json', 'gone']);
    const messages = stderr
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(messages[0]).toMatchObject({ name: 'gone', error: { code: 'failed_precondition' } });
    expect(messages[1]).toMatchObject({ uploaded: 0, present: 0 });
  });

  it('takes standard input of any size, among files', async () => {
    await writeFile(join(work, 'a'), 'first');
    await writeFile(join(work, 'b'), 'last');
    for (const size of [0, 10, 5_000_000]) {
      const bytes = seededRandom(size).bytes(size);
      const { code, stdout } = await run(['put', 'a', '-', 'b'], bytes);
      expect(code).toBe(exitCodes.ok);
      expect(stdout.split('\n')[1]).toBe(lineOf('-', bytes));
    }
    expect(await temporaryLeft()).toEqual([]);
  });

  it('reports directories and missing files, and stores the rest', async () => {
    await mkdir(join(work, 'folder'));
    await writeFile(join(work, 'good'), 'good');
    await symlink('good', join(work, 'link'));
    const { code, stdout, stderr } = await run(['put', 'folder', 'good', 'gone', 'link', '/dev/null']);
    expect(code).toBe(exitCodes.failed);
    const good = Buffer.from('good');
    expect(stdout).toBe(`${lineOf('good', good)}\n${lineOf('link', good)}\n`);
    expect(stderr).toMatch(/folder is a directory.*\n/);
    expect(stderr).toMatch(/cannot read gone: .*ENOENT/);
    expect(stderr).toMatch(/\/dev\/null is not a regular file/);
  });

  it('stores nothing if more replicas are requested than exist', async () => {
    await writeFile(join(work, 'good'), 'on one node');
    for (const { copies, code, says } of [
      { copies: '2', code: exitCodes.failed, says: /2 replicas were requested, but the replication factor is 1/ },
      { copies: '10', code: exitCodes.usage, says: /at most 9 replicas/ },
      { copies: 'all', code: exitCodes.usage, says: /not a non-negative integer/ },
    ]) {
      const refused = await run(['put', '--min-replicas', copies, 'good']);
      expect(refused).toMatchObject({ code, stdout: '' });
      expect(refused.stderr).toMatch(says);
    }
    expect((await run(['put', '--min-replicas', '1', 'good'])).stderr).toMatch(/1 uploaded/);
  });

  it('reads names from a file or from standard input, by line or by NUL', async () => {
    const { names, lines } = await makeFiles(20, 2);
    await writeFile(join(work, 'list'), names.join('\n'));
    expect((await run(['put', '--files-from', 'list'])).stdout.trimEnd().split('\n')).toEqual(lines);
    const nul = await run(['put', '-0', '--files-from', '-'], `${names.join('\0')}\0`);
    expect(nul.stdout.trimEnd().split('\n')).toEqual(lines);
    expect((await run(['put', '--files-from', 'no-list'])).code).toBe(exitCodes.failed);
    const list = [Buffer.from(`${names[0]}\r\n\r\n`), Buffer.of(0xfc, 0x0a), Buffer.from(`${names[1]}\r\n`)];
    await writeFile(join(work, 'list'), Buffer.concat(list));
    const partly = await run(['put', '--files-from', 'list']);
    expect(partly).toMatchObject({ code: exitCodes.usage, stdout: `${lines[0]}\n${lines[1]}\n` });
    expect(partly.stderr).toMatch(/line 3 of list is not UTF-8/);
    const odd = 'two\nlines';
    await writeFile(join(work, odd), 'odd');
    expect((await run(['put', '-0', '--files-from', '-'], odd)).stdout).toBe(`${lineOf(odd, Buffer.from('odd'))}\n`);
  });

  it('takes tens of thousands of arguments', async () => {
    await writeFile(join(work, 'x'), 'same');
    const { code, stdout } = await run(['put', ...Array.from({ length: 30_000 }, () => 'x')]);
    expect(code).toBe(exitCodes.ok);
    expect(stdout.length).toBe(30_000 * `${lineOf('x', Buffer.from('same'))}\n`.length);
  });

  it('stores files that change during the read, with a warning', async () => {
    const names = ['grows', 'grows, large', 'is overwritten, large'];
    const sizes = [1000, 200_000, 3_000_000];
    for (const [i, name] of names.entries()) await writeFile(join(work, name), seededRandom(900 + i).bytes(sizes[i]!));
    const overwritten = await open(join(work, names[2]!), 'r+');
    let stop = false;
    const writing = (async () => {
      for (let i = 0; !stop; i++) {
        for (const name of names.slice(0, 2)) await appendFile(join(work, name), 'more');
        await overwritten.write(`${i}`, (i * 65_536) % sizes[2]!);
      }
    })();
    const { code, stdout, stderr } = await run(['put', ...names]);
    stop = true;
    await writing;
    await overwritten.close();
    const lines = stdout.trimEnd().split('\n');
    expect(lines.map((line) => line.split(' ').slice(2).join(' '))).toEqual(names);
    expect(code).toBe(stderr.includes('changed while it was read') ? exitCodes.failed : exitCodes.ok);
    for (const [i, line] of lines.entries()) {
      const { bytes } = await run(['get', line.split(' ')[0]!]);
      expect(bytes.length).toBeGreaterThanOrEqual(sizes[i]!);
      if (i < 2) expect(bytes.equals((await readFile(join(work, names[i]!))).subarray(0, bytes.length))).toBe(true);
    }
    expect(await temporaryLeft()).toEqual([]);
  });
});

describe('put, interrupted', () => {
  it('exits with 130 and leaves no partial data on either side', async () => {
    const bytes = seededRandom(77).bytes(20_000_000);
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      const child = spawnCairn(['put', '-'], { server: server.url, temporary });
      child.stdin.on('error', () => {});
      child.stdin.write(bytes.subarray(0, 1_000_000));
      await expect.poll(temporaryLeft).toHaveLength(1);
      child.kill(signal);
      const { code, stdout, stderr } = await finished(child);
      expect({ code, stdout, stderr }).toEqual({
        code: signal === 'SIGINT' ? exitCodes.interrupted : exitCodes.terminated,
        stdout: '',
        stderr: '',
      });
      expect(await temporaryLeft()).toEqual([]);
    }
    await writeFile(join(work, 'large'), bytes);
    const proxy = await startCuttingProxy(server.url);
    // Once the upload has begun, flow-control updates stop arriving, and it stalls.
    proxy.alter = () => {
      if (proxy.bytesToServer > 200_000) proxy.bytesUntilStall = 0;
    };
    const child = spawnCairn(['put', 'large'], { server: proxy.url, cwd: work });
    const ended = finished(child);
    await expect.poll(() => proxy.bytesToServer).toBeGreaterThan(200_000);
    child.kill('SIGINT');
    const { code, stdout, stderr } = await ended;
    await proxy.close();
    expect({ code, stdout, stderr }).toEqual({ code: exitCodes.interrupted, stdout: '', stderr: '' });
    expect((await run(['stat', formatHash(digestBlob(bytes).hash)])).code).toBe(exitCodes.notFound);
    expect((await run(['put', 'large'])).stdout).toBe(`${lineOf('large', bytes)}\n`);
  });
});
