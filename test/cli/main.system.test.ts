// Runs the commands against a real server, and checks their output and exit codes.

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { silentUrl } from '../support/network/silent-address.js';
import {
  type CairnServerProcess,
  finished,
  runCairn,
  spawnCairn,
  startCairnServer,
} from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('cli');
let server: CairnServerProcess;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
});

afterAll(() => server.stop());

const run = (args: readonly string[], input?: string | Uint8Array) =>
  runCairn(args, { server: server.url, input, cwd: directory });

function blob(size: number, seed = size): Uint8Array {
  return seededRandom(seed).bytes(size);
}

function nameOf(bytes: Uint8Array): string {
  return formatHash(digestBlob(bytes).hash);
}

async function putBytes(bytes: Uint8Array): Promise<string> {
  const { code, stdout } = await run(['put', '-'], bytes);
  expect(code).toBe(exitCodes.ok);
  return stdout.split(' ')[0]!;
}

const absent = nameOf(blob(99));

describe('hash', () => {
  it('prints input for missing, without a server', async () => {
    const bytes = blob(2_000_000);
    await writeFile(join(directory, 'to hash'), bytes);
    const hash = (...names: string[]) =>
      runCairn(['hash', ...names], { server: silentUrl, cwd: directory, input: 'hello' });
    const { stdout } = await hash('to hash', '-');
    expect(stdout).toBe(`${nameOf(bytes)} 2000000 to hash\n${nameOf(Buffer.from('hello'))} 5 -\n`);
    expect((await run(['missing'], stdout)).stdout).toBe(stdout);
    expect(await hash('none', 'to hash')).toMatchObject({
      code: exitCodes.failed,
      stdout: `${nameOf(bytes)} 2000000 to hash\n`,
    });
  });
});

describe('cairn', () => {
  it('prints help with the exit codes', async () => {
    const { code, stdout } = await run(['--help']);
    expect(code).toBe(exitCodes.ok);
    for (const word of ['serve', 'put', 'get', 'missing', 'rebuild', 'Exit codes']) expect(stdout).toContain(word);
    for (const number of Object.values(exitCodes)) expect(stdout).toMatch(new RegExp(`^ +${number} `, 'm'));
  });

  it('starts each of its commands', async () => {
    const { stdout } = await runCairn(['--help'], { asInstalled: true });
    const listed = stdout.slice(0, stdout.indexOf('Global options:'));
    const commands = listed.match(/^ {2}(?!help)[a-z]+/gm)!.map((name) => name.trim());
    expect(commands.length).toBeGreaterThan(15);
    for (const command of commands) {
      const { code, stdout: help, stderr } = await runCairn([command, '--help']);
      expect({ command, code, stderr }).toEqual({ command, code: exitCodes.ok, stderr: '' });
      expect(help).toContain(`cairn ${command}`);
    }
  });

  it.each([
    { name: 'no such command', args: ['fly'] },
    { name: 'no such option', args: ['ls', '--fast'] },
    { name: 'no digest', args: ['get'] },
    { name: 'an invalid digest', args: ['get', 'blake3:12'] },
    { name: 'an invalid range', args: ['get', absent, '--range', '5-7'] },
    { name: 'jobs without a file', args: ['get', absent, '--jobs', '2'] },
    { name: 'an invalid server address', args: ['ls', '--server', 'no address'] },
    { name: 'an invalid listen address', args: ['serve', '--listen', 'nowhere'] },
    { name: 'nothing to put', args: ['put'] },
    { name: 'standard input twice', args: ['put', '-', '-'] },
  ])('exits with the usage code for $name', async ({ args }) => {
    const { code, stdout, stderr } = await run(args);
    expect({ code, stdout }).toEqual({ code: exitCodes.usage, stdout: '' });
    expect(stderr).not.toBe('');
  });

  it('reports an unreachable server', async () => {
    await writeFile(join(directory, 'some'), 'some');
    for (const args of [['ls'], ['put', 'some'], ['get', absent], ['stat', absent], ['rm', absent]]) {
      const { code, stderr } = await run([...args, '--server', silentUrl]);
      expect(code).toBe(exitCodes.unreachable);
      expect(stderr).toMatch(/^cairn: .*\n(put .*\n)?$/);
    }
  });

  it('prefers --server to the environment', async () => {
    const { code } = await runCairn(['ls', '--server', server.url], { server: silentUrl });
    expect(code).toBe(exitCodes.ok);
    expect((await runCairn(['--server', server.url, 'ls'], { server: silentUrl })).code).toBe(exitCodes.ok);
  });
});

describe('stat, ls, rm, path', () => {
  it('describe and delete blobs', async () => {
    const [a, b] = [blob(100), blob(200_000)];
    const [nameA, nameB] = [await putBytes(a), await putBytes(b)];
    expect([nameA, nameB]).toEqual([nameOf(a), nameOf(b)]);

    expect((await run(['stat', ` ${nameB} `, nameA.slice(7).toUpperCase()])).stdout).toBe(
      `${nameB} 200000\n${nameA} 100\n`,
    );
    const partly = await run(['stat', nameA, absent]);
    expect(partly).toMatchObject({ code: exitCodes.notFound, stdout: `${nameA} 100\n` });
    expect(partly.stderr).toContain(absent);
    // The last field appears once the server has finished its first scrub.
    expect((await run(['stat', '--json', nameA])).stdout).toMatch(
      new RegExp(`^\\{"digest":"${nameA}","size":100(,"checkedSince":"[^"]+")?\\}\n$`),
    );

    const listed = (await run(['ls'])).stdout.split('\n').filter(Boolean);
    expect(listed).toEqual([...listed].sort());
    expect(listed).toContain(`${nameA} 100`);
    const objects = (await run(['ls', '--json'])).stdout.split('\n').filter(Boolean);
    expect(objects.map((line) => JSON.parse(line))).toContainEqual({ digest: nameB, size: 200_000 });

    expect(await run(['rm', nameA, absent])).toMatchObject({ code: exitCodes.notFound, stdout: '' });
    expect(await run(['rm', '-f', nameA, absent])).toMatchObject({
      code: exitCodes.ok,
      stdout: `${nameA}\n`,
      stderr: '',
    });
    expect((await run(['stat', nameA])).code).toBe(exitCodes.notFound);
    expect(await run(['rm', '--json', nameB])).toMatchObject({ code: 0, stdout: `{"digest":"${nameB}"}\n` });
  });

  it('print the path of a large blob, and explain why a small one has none', async () => {
    const [small, large] = [await putBytes(blob(10)), await putBytes(blob(500_000))];
    const { code, stdout } = await run(['path', large]);
    expect(code).toBe(exitCodes.ok);
    expect(Buffer.compare(await readFile(stdout.trim()), blob(500_000))).toBe(0);
    expect(await run(['path', small])).toMatchObject({ code: exitCodes.failed, stdout: '' });
    expect((await run(['path', absent])).code).toBe(exitCodes.notFound);
    expect(JSON.parse((await run(['path', large, '--json'])).stdout)).toEqual({ digest: large, path: stdout.trim() });
  });
});

describe('missing', () => {
  it('passes through the whole lines of missing blobs', async () => {
    const present = `${await putBytes(blob(300))} 300`;
    const lines = [
      `${absent} 99 some name`,
      `${present} here`,
      `${present.replace(/300$/, '301')} other size`,
      absent.slice(7),
    ];
    const { code, stdout } = await run(['missing'], `${lines.slice(0, 3).join('\n')}\n`);
    expect({ code, stdout }).toEqual({ code: exitCodes.ok, stdout: `${lines[0]}\n${lines[2]}\n` });
    expect((await run(['missing', '--json'], lines[0]!)).stdout).toBe(`{"digest":"${absent}","size":99}\n`);
    expect(await run(['missing'], '')).toMatchObject({ code: 0, stdout: '' });
    const wrong = await run(['missing'], `${present}\n\nnonsense 5\n`);
    expect(wrong).toMatchObject({ code: exitCodes.usage, stdout: '' });
    expect(wrong.stderr).toMatch(/line 3 of standard input.*nonsense/);
    expect((await run(['missing'], `${present} \n${absent} 9z\n`)).code).toBe(exitCodes.usage);
  });

  it('reads what b3sum prints, and digests alone', async () => {
    const present = (await putBytes(blob(301))).slice('blake3:'.length);
    const hex = absent.slice('blake3:'.length);
    const wanted = [`${hex}  three.txt`, `${hex}  12`, `\\${hex}  a\\nb`, hex, ` BLAKE3:${hex.toUpperCase()} `];
    const input = ['\ufeff', ...wanted, `${present}  301.txt`, present].map((line) => `${line}\r\n`).join('');
    const { code, stdout } = await run(['missing'], input);
    expect({ code, lines: stdout.split('\n') }).toEqual({ code: exitCodes.ok, lines: [...wanted, ''] });
    expect((await run(['missing', '--json'], hex)).stdout).toBe(`{"digest":"${absent}"}\n`);
  });

  it('reads what put and ls print', async () => {
    const names = (await readdir(import.meta.dirname)).filter((name) => name.endsWith('.ts'));
    const files = names.map((name) => join(import.meta.dirname, name));
    const { stdout } = await run(['put', ...files]);
    expect(stdout.trim().split('\n')).toHaveLength(files.length);
    expect(await run(['missing'], stdout)).toMatchObject({ code: 0, stdout: '' });
  });
});

describe('a closed output pipe', () => {
  async function goesAway(args: readonly string[]): Promise<void> {
    const child = spawnCairn(args, { server: server.url, cwd: directory });
    if (args[0] === '--help') child.stdout.destroy();
    else child.stdout.once('data', () => child.stdout.destroy());
    const { code, stderr } = await finished(child);
    expect({ code, stderr }).toEqual({ code: exitCodes.outputClosed, stderr: '' });
  }

  it('silently ends get and help', async () => {
    await goesAway(['get', await putBytes(blob(2_000_000))]);
    await goesAway(['--help']);
  });

  it('silently ends line output', async () => {
    await writeFile(join(directory, 'same'), 'same');
    await goesAway(['put', ...Array.from({ length: 10_000 }, () => 'same')]);
  });
});

it('does not print a surplus argument, which may be a password', async () => {
  const { code, stderr } = await run(['user', 'passwd', 'ann', 'hunter2']);
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining('too many arguments')]);
  expect(stderr).not.toContain('hunter2');
});
