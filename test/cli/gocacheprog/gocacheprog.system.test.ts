// The options of `cairn gocacheprog`, and its behavior with damaged outputs and failing servers.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readdir, readFile, truncate, utimes, writeFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { expectHit, freshDirectory, sha256, startProgram, startServer } from './go-command.js';

async function startFake(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const stop = () => void server.close().closeAllConnections();
  onTestFinished(stop);
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, stop };
}

it('keeps namespaces apart, and uploads nothing with --no-upload', async () => {
  const url = await startServer();
  const statusIn = async (namespace: string, action: string) =>
    (await fetch(`${url}/cache/${namespace}/${sha256(action).toString('hex')}-a`, { method: 'HEAD' })).status;
  for (const [action, ...flags] of [
    ['a', '--namespace', 'other'],
    ['b', '--no-upload'],
  ]) {
    const program = startProgram(url, undefined, ...flags);
    await program.put(action!, randomBytes(10));
    await program.close();
  }
  expect([await statusIn('other', 'a'), await statusIn('go', 'a'), await statusIn('go', 'b')]).toEqual([200, 404, 404]);
});

it('never serves an output that is damaged, and repairs it', async () => {
  const url = await startServer();
  const output = randomBytes(100_000);
  const path = `${url}/cache/go/${sha256(output).toString('hex')}-o`;
  const entry = Buffer.concat([sha256(output), Buffer.alloc(6), Buffer.of(1, 0)]);
  await fetch(`${url}/cache/go/${sha256('a').toString('hex')}-a`, { method: 'PUT', body: entry });
  await fetch(path, { method: 'PUT', body: randomBytes(100_000) });
  await fetch(`${url}/cache/go/${sha256('b').toString('hex')}`, { method: 'PUT', body: 'short' });
  const program = startProgram(url);
  expect([await program.get('a'), await program.get('b')]).toMatchObject([{ Miss: true }, { Miss: true }]);
  expect((await program.put('c', randomBytes(10), output)).Err).toContain('sha256:');
  const { DiskPath: local } = await program.put('a', output);
  const isRepaired = async () => Buffer.from(await (await fetch(path)).arrayBuffer()).includes(output);
  await expect.poll(isRepaired).toBe(true);
  await truncate(local!, 10);
  await expectHit(await program.get('a'), output);
  expect(await program.close()).toEqual([expect.stringContaining('damaged')]);
});

it.each<[string, () => Promise<string>, string]>([
  [
    'is unreachable',
    async () => {
      const { url, stop } = await startFake(() => {});
      stop();
      return url;
    },
    'continuing without',
  ],
  ['has no gateway', () => startServer({ gateways: [] }), '--gateway http'],
  [
    'is full',
    async () => {
      const url = await startServer({ cache: { bytesMax: 2 ** 20, keepSeconds: 600 } });
      // This blob has a lease. The program's values have none, and would only evict each other.
      expect((await fetch(`${url}/blobs`, { method: 'POST', body: randomBytes(800_000) })).status).toBe(201);
      return url;
    },
    'some results were not uploaded',
  ],
])('warns once, and serves the directory, if the server %s', async (_, start, warning) => {
  const program = startProgram(await start());
  const actions = [...'abcdefgh'];
  for (const action of actions) {
    const output = randomBytes(400_000);
    expect(await program.get(action)).toMatchObject({ Miss: true });
    await program.put(action, output);
    await expectHit(await program.get(action), output);
  }
  expect(await program.close()).toEqual([expect.stringContaining(warning)]);
});

it('serves other requests while a download waits', async () => {
  const slowPath = `/cache/go/${sha256('slow').toString('hex')}-a`;
  const releases: (() => void)[] = [];
  const { url } = await startFake((request, response) => {
    const miss = () => void response.writeHead(404).end();
    if (request.url === slowPath) releases.push(miss);
    else miss();
  });
  const program = startProgram(url);
  const slow = program.get('slow');
  expect(await program.get('quick')).toMatchObject({ Miss: true });
  await expect.poll(() => releases.length).toBe(1);
  releases[0]!();
  expect(await slow).toMatchObject({ Miss: true });
  expect(await program.close()).toEqual([]);
});

it('deletes the least recently used of its own files, but none that a running build may read', async () => {
  const [url, directory] = [await startServer(), freshDirectory()];
  const start = () => startProgram(url, directory, '--max-size', '400KiB', '--no-upload');
  const files = async () => (await readdir(directory, { recursive: true })).filter((path) => /-[aot]$/.test(path));
  const first = start();
  const paths: string[] = [];
  for (const action of 'abcde') paths.push((await first.put(action, randomBytes(100_000))).DiskPath!);
  await first.close();
  const left = async () => {
    const names = (await files()).map((path) => basename(path));
    return paths.map((path, index) => (names.includes(basename(path)) ? 'abcde'[index] : '')).join('');
  };
  expect(await left()).toBe('abcde');
  await mkdir(join(directory, 'ab'), { recursive: true });
  await writeFile(join(directory, 'ab/foreign'), 'stays');
  for (const path of [...(await files()), 'ab/foreign']) await utimes(join(directory, path), 100, 100);
  for (const [index, path] of paths.entries()) await utimes(path, 1000 + index, 1000 + index);
  // A build that has been running since before `b` was last used.
  const running = join(directory, 'runs', `1001000-${'0'.repeat(32)}`);
  await writeFile(running, '');
  await utimes(paths[0]!, 500, 500);
  const addOne = async () => {
    const program = start();
    await program.put('small', randomBytes(10));
    await program.close();
  };
  await addOne();
  expect(await left()).toBe('bcde');
  // That build was killed long ago.
  await utimes(running, 2000, 2000);
  await addOne();
  expect(await left()).toBe('cde');
  expect(await readFile(join(directory, 'ab/foreign'), 'utf8')).toBe('stays');
});

it.each([
  [['--namespace', '../x'], '', '--namespace'],
  [['--max-size', 'much'], '', 'size'],
  [[], 'hello\n', 'not JSON'],
  [[], '{"ID":1,"Command":"get","ActionID":"AA=="}\n', 'ActionID'],
])('refuses the flags %j or the input %j', async (flags, input, cause) => {
  const { code, stderr } = await runCairn(['gocacheprog', '--dir', freshDirectory(), ...flags], {
    input,
    ownProcess: true,
  });
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining(cause)]);
});
