// What the commands move after an edit, counted by a proxy. Each machine is a directory with its own cache.

import { mkdir, mkdtemp, readdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { spliced } from '../support/content/edits.js';
import { type CuttingProxy, startCuttingProxy } from '../support/network/cutting-proxy.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const size = 2_000_000;
/** An edit costs a few chunks and the list. */
const few = 100_000;
const random = seededRandom(1);
const digestOf = (bytes: Uint8Array) => formatHash(hashBytes(bytes));

const directory = suiteDirectory('delta');
let server: CairnServerProcess;
let proxy: CuttingProxy;
let first: Buffer;
let second: Buffer;
let name: string;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
  proxy = await startCuttingProxy(server.url);
});

afterAll(async () => {
  await proxy.close();
  await server.stop();
});

beforeEach(() => {
  first = Buffer.from(random.bytes(size));
  second = spliced(first, size / 2, 'edited');
  name = `name-${random.below(1e9)}`;
});

async function machine(content?: Uint8Array) {
  const cwd = await mkdtemp(join(directory, 'machine-'));
  const path = (file = 'd/f') => join(cwd, file);
  await mkdir(path('d'));
  if (content !== undefined) await writeFile(path(), content);
  const options = { server: proxy.url, cwd, env: { XDG_CACHE_HOME: path('cache') } };
  const attempt = (line: string, input = '') => runCairn(line.split(' '), { ...options, input });
  async function run(line: string, input?: string) {
    const before = proxy.bytesToServer + proxy.bytesToClient;
    const { code, stdout, stderr } = await attempt(line, input);
    expect(code, stderr).toBe(0);
    return { stdout, stderr, traffic: proxy.bytesToServer + proxy.bytesToClient - before };
  }
  const read = (file?: string) => readFile(path(file));
  return { path, attempt, run, read, write: (bytes: Uint8Array, file?: string) => writeFile(path(file), bytes) };
}

/** Checks the reported counts against the size and the real traffic. */
function expectDelta(traffic: number, json: string): void {
  const { sentBytes, receivedBytes, reusedBytes } = JSON.parse(json).transfer;
  expect(traffic).toBeLessThan(few);
  expect(sentBytes + receivedBytes).toBeLessThan(traffic);
  expect(reusedBytes).toBeLessThan(second.length);
  expect(sentBytes + receivedBytes + reusedBytes).toBeGreaterThan(second.length);
}

describe('sync', () => {
  it('starts from the latest version of the name on a new machine, and reports what it saved', async () => {
    await (await machine(first)).run(`sync d --name ${name}`);
    const { stdout, traffic } = await (await machine(second)).run(`sync d --name ${name} --json`);
    expectDelta(traffic, stdout);
  });

  it('starts from the last sync, the last checkout, or the tree given with --like', async () => {
    const one = await machine(first);
    const tree = (await one.run('sync d')).stdout.trim();
    await one.write(second);
    const again = await one.run('sync d');
    expect(again.stderr).toMatch(/\(1\.9 MiB: [\d.]+ KiB sent, 1\.9 MiB of traffic saved\)/);
    const two = await machine();
    await two.run(`checkout ${tree} d`);
    await two.write(spliced(first, 5, 'two'));
    const three = await machine(spliced(first, 5, 'three'));
    for (const { traffic } of [again, await two.run('sync d'), await three.run(`sync d --like ${tree}`)]) {
      expect(traffic).toBeLessThan(few);
    }
  });

  it('does not send the blobs of a named tree again to make them standalone', async () => {
    const here = await machine(first);
    await here.write(random.bytes(60_000), 'd/small');
    await here.run(`sync d --name ${name}`);
    const lines = `${digestOf(first)} ${size}\n${digestOf(first)}\n`;
    expect((await here.run('missing', lines)).stdout).toBe('');
    expect((await here.run('sync d --dry-run')).stdout).toBe('');
    const { stdout: tree, traffic } = await here.run('sync d');
    expect(traffic).toBeLessThan(10_000);
    await here.run(`trees rm ${name}`);
    await here.run('gc');
    await here.run(`checkout ${tree.trim()} copy`);
    expect(await here.read('copy/f')).toEqual(first);
  });
});

describe('checkout', () => {
  it('fetches only what the old file lacks, on a new machine too', async () => {
    await (await machine(second)).run(`sync d --name ${name}`);
    const here = await machine(first);
    const { stdout, traffic } = await here.run(`checkout ${name} d --force --json`);
    expectDelta(traffic, stdout);
    expect(await here.read()).toEqual(second);
  });

  it.each(['', ' --delete'])('follows a file that was renamed and edited, as sync does: checkout%s', async (flag) => {
    const [there, here] = [await machine(first), await machine()];
    await there.run(`sync d --name ${name}`);
    await here.run(`checkout ${name} d`);
    await mkdir(there.path('d/z'));
    await rename(there.path(), there.path('d/z/g'));
    await there.write(second, 'd/z/g');
    expect((await there.run(`sync d --name ${name}`)).traffic).toBeLessThan(few);
    expect((await here.run(`checkout ${name} d${flag}`)).traffic).toBeLessThan(few);
    expect(await here.read('d/z/g')).toEqual(second);
  });
});

describe('put and get', () => {
  it('start from what was last put from that path, fetched to it, or given with --like', async () => {
    const one = await machine(first);
    await one.run('put d/f');
    await one.write(second);
    const { stderr, traffic } = await one.run('put d/f --json');
    expectDelta(traffic, stderr);

    const two = await machine(first);
    const got = await two.run(`get ${digestOf(second)} -o d/f --json`);
    expectDelta(got.traffic, got.stdout);
    expect(await two.read()).toEqual(second);
    await two.write(spliced(first, 5, 'two'));
    expect((await two.run('put d/f')).traffic).toBeLessThan(2 * few);

    const three = await machine(spliced(first, 5, 'three'));
    expect((await three.run(`put d/f --like ${digestOf(first)}`)).traffic).toBeLessThan(few);
  });

  it('leave the old file intact if the download fails', async () => {
    await (await machine(second)).run('put d/f');
    const here = await machine(first);
    proxy.alter = (bytes) => {
      const at = bytes.indexOf('edited');
      if (at >= 0) bytes[at]! ^= 1;
    };
    const { code } = await here.attempt(`get ${digestOf(second)} -o d/f`);
    proxy.alter = () => {};
    expect(code).toBe(5);
    expect(await readdir(here.path('d'))).toEqual(['f']);
    expect(await here.read()).toEqual(first);
  });
});

describe('file put and file get', () => {
  it('start from the latest version and from the old file, on new machines', async () => {
    await (await machine(first)).run(`file put d/f --name ${name}`);
    const put = await (await machine(second)).run(`file put d/f --name ${name} --json`);
    expectDelta(put.traffic, put.stdout);
    const here = await machine(first);
    const got = await here.run(`file get ${name} -o d/f --json`);
    expectDelta(got.traffic, got.stdout);
    expect(await here.read()).toEqual(second);
    const renamed = await (await machine(first)).run(`file put d/f --name ${name}-2 --like ${name}`);
    expect(renamed.traffic).toBeLessThan(few);
  });

  it('send no data for content that another machine has synced, also once its chunks are shared', async () => {
    first = Buffer.from(compressibleBytes(random, 2 * size));
    second = spliced(first, size, 'edited');
    const other = await machine(first);
    await other.write(second, 'd/g');
    await other.run(`sync d --name ${name}`);
    for (const content of [first, second]) {
      const here = await machine(content);
      expect((await here.run(`file put d/f --name ${name}`)).traffic).toBeLessThan(10_000);
      await here.run(`file get ${name} -o copy`);
      expect(await here.read('copy')).toEqual(content);
      if (content === first) await other.run('gc');
    }
  });

  it('send no data for content that the server has as a file, whatever it is stored as next', async () => {
    const here = await machine(first);
    await here.run(`file put d/f --name ${name}`);
    for (const line of [`file put d/f --name ${name}`, 'put d/f', `file put d/f --name ${name}-2`]) {
      const { stderr, traffic } = await here.run(line);
      expect(stderr).toMatch(/: \d+ B sent/);
      expect(traffic).toBeLessThan(15_000);
    }
    expect((await here.run(`file versions ${name}`)).stdout).toMatch(/^2\t/);
  });
});

it.each(['sync d --like unknown', 'put d/f --like 0123456789ab', 'file put d/f --like unknown'])(
  'only warns of an unknown base: %s',
  async (line) => {
    expect((await (await machine(first)).run(line)).stderr).toMatch(/^warning: --like is ignored/);
  },
);

it.each([
  ['sync d --name NAME', 'checkout NAME d --force'],
  ['put d/f', 'get DIGEST -o d/f'],
  ['file put d/f --name NAME', 'file get NAME -o d/f'],
])('moves everything with --no-delta: %s', async (...lines) => {
  const [up, down] = lines.map((line) => line.replace('NAME', name).replace('DIGEST', digestOf(second)));
  const here = await machine(first);
  await here.run(up!);
  await here.write(second);
  expect((await here.run(`${up} --no-delta`)).traffic).toBeGreaterThan(size);
  expect((await (await machine(first)).run(`${down} --no-delta`)).traffic).toBeGreaterThan(size);
});
