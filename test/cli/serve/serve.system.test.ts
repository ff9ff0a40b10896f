import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { systemRandom } from '../../../src/base/random.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { openStoreFile } from '../../../src/store/cas/store-file.js';
import { password } from '../../support/access/accounts.js';
import { finished, runCairn, spawnCairn, startCairnServer } from '../../support/processes/cairn-process.js';

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-serve-test-'));
});

afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

describe('serve', () => {
  it.each(['SIGTERM', 'SIGINT'] as const)('prints one line when ready and exits cleanly on %s', async (signal) => {
    const server = await startCairnServer(['--data', join(directory, 'data')], { ownProcess: true });
    expect((await fetch(`${server.url}/healthz`)).status).toBe(200);
    expect(server.stdout()).toMatch(/^listening on http:\/\/127\.0\.0\.1:\d+\n$/);
    await expect.poll(() => server.stderr()).toContain(`--server ${server.url}`);
    expect(await server.stop(signal)).toBe(exitCodes.ok);
    expect(server.stdout().split('\n')).toHaveLength(2);
  });

  it.each([
    { flags: '--cache 1GiB', path: '/cache/demo/readme' },
    { flags: '--gateway all', path: '/blobs' },
    { flags: '--max-size 1GiB', path: '/blobs' },
  ])('suggests an upload to $path with $flags', async ({ flags, path }) => {
    const server = await startCairnServer(['--data', join(directory, 'data'), ...flags.split(' ')], {
      ownProcess: true,
    });
    await expect.poll(() => server.stderr()).toContain('Try, from another terminal');
    await server.stop();
    expect(server.stderr()).toContain(`README.md ${server.url}${path}\n`);
  });

  it('suggests a login to a server with accounts', async () => {
    const data = join(directory, 'data');
    await runCairn(['user', 'add', 'ann', '--role', 'admin', '--data', data], {
      input: `${password}\n`,
    });
    const server = await startCairnServer(['--data', data], { ownProcess: true });
    await expect.poll(() => server.stderr()).toContain('Try, from another terminal');
    await server.stop();
    expect(server.stderr()).toMatch(/terminal:\n.* login --user NAME --server/);
  });

  it('suggests a command that a tier serves, in place of a login', async () => {
    const data = join(directory, 'data');
    await runCairn(['user', 'add', 'ann', '--role', 'admin', '--data', data], { input: `${password}\n` });
    const token = (await runCairn(['token', 'create', '--account', 'ann', '--data', data])).stdout;
    const tokenFile = join(directory, 'token');
    await writeFile(tokenFile, token);
    const upstream = await startCairnServer(['--data', data]);
    try {
      const flags = ['--upstream', upstream.url, '--upstream-token-file', tokenFile, '--max-size', '64MiB'];
      const tier = await startCairnServer(['--data', join(directory, 'tier'), ...flags], { ownProcess: true });
      try {
        await expect.poll(() => tier.stderr()).toContain(` status --user NAME --server ${tier.url}\n`);
        expect(tier.stderr()).not.toContain('login --user');
        const env = { CAIRN_PASSWORD: password };
        expect(await runCairn(['status', '--user', 'ann'], { server: tier.url, env })).toMatchObject({ code: 0 });
        for (const args of [['status'], ['ls'], ['ls', '--token', 'wrong']]) {
          const { stdout, stderr } = await runCairn(args, { server: tier.url });
          expect(stdout + stderr).toContain("a token of this tier's upstream");
          expect(stdout + stderr).not.toContain('log in');
        }
      } finally {
        await tier.stop();
      }
    } finally {
      await upstream.stop();
    }
  });

  it('prints a line for each listener, in order', async () => {
    const server = await startCairnServer([
      ...['--listen', 'grpc=127.0.0.1:0', '--listen', 'http=127.0.0.1:0', '--data', join(directory, 'data')],
      ...['--durability', 'memory', '--advertise', '127.0.0.1:9', '--allow-host', 'cairn.test', '--insecure'],
      ...['--cors-origin', 'https://a.example', '--cors-origin', 'https://b.example'],
      ...['--transport-tokens', 'required', '--log-level', 'silent', '--drain-seconds', '1'],
    ]);
    const urls = () => [...server.stdout().matchAll(/^listening on (http:\S+)$/gm)].map(([, url]) => url!);
    await expect.poll(urls).toHaveLength(2);
    const [grpc, http] = urls() as [string, string];
    expect((await fetch(`${http}/healthz`)).status).toBe(200);
    const preflight = await fetch(`${http}/blobs`, {
      method: 'OPTIONS',
      headers: { origin: 'https://b.example', 'access-control-request-method': 'POST' },
    });
    expect(preflight.headers.get('access-control-allow-origin')).toBe('https://b.example');
    expect(await runCairn(['put', '-', '--server', grpc], { input: new Uint8Array(300_000) })).toMatchObject({
      code: 0,
    });
    expect(await server.stop()).toBe(exitCodes.ok);
  });

  it('applies its configuration file, or reports its errors', async () => {
    const file = join(directory, 'cairn.toml');
    await writeFile(file, `no-fast-path = true\ndata = ${JSON.stringify(join(directory, 'named'))}\n`);
    const server = await startCairnServer(['--config', file]);
    expect(await server.stop()).toBe(exitCodes.ok);
    expect(await nodeFileSystem.list(join(directory, 'named'))).toContain('CAIRN');
    await writeFile(file, 'data = 1\nno-fastpath = true\n');
    const refused = await runCairn(['serve', '--config', file]);
    expect(refused).toMatchObject({ code: exitCodes.usage, stdout: '' });
    expect(refused.stderr).toMatch(/^cairn: \S+:1: .*\n\S+:2: .*--no-fast-path\?\)\n$/);
  });

  it('names the flag that it lacks for a build tool', async () => {
    const server = await startCairnServer(['--data', join(directory, 'plain'), '--workers', '1']);
    onTestFinished(async () => void (await server.stop()));
    const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' };
    const errorOf = async (path: string) => (await fetch(server.url + path, post)).text();
    const bazel = '--gateway bazel, or as a build cache with --cache SIZE';
    expect(await errorOf('/build.bazel.remote.execution.v2.Capabilities/GetCapabilities')).toContain(bazel);
    expect(await errorOf(`/main/ac/${'0'.repeat(64)}`)).toContain(bazel);
    expect(await errorOf(`/cache/main/ac/${'0'.repeat(64)}`)).toContain('--gateway http');
    expect(await errorOf('/cairn.v1.BlobService/Guess')).toContain('"unknown method cairn.v1.BlobService/Guess"');
  });

  it('reports a failure to open a file in one line', async () => {
    const data = join(directory, 'data');
    await (await openStoreFile({ fs: nodeFileSystem, directory: data, random: systemRandom })).release();
    // This is opened last, after most other resources.
    await writeFile(join(data, 'staging'), '');
    const ended = await runCairn(['serve', '--listen', '127.0.0.1:0', '--data', data], { ownProcess: true });
    expect(ended).toMatchObject({ code: exitCodes.failed, stdout: '' });
    expect(ended.stderr).toMatch(/^cairn: .*staging.*\n$/);
  });

  it('explains what to install if LevelDB has no native build', async () => {
    const preload = join(directory, 'no-builds.cjs');
    await writeFile(preload, 'process.dlopen = () => { throw new Error("no build for this system"); };');
    const options = { ownProcess: true, env: { NODE_OPTIONS: `--require ${preload}` } };
    const ended = await runCairn(['serve', '--listen', '127.0.0.1:0', '--data', join(directory, 'data')], options);
    expect(ended).toMatchObject({ code: exitCodes.failed, stdout: '' });
    expect(ended.stderr).toMatch(/^cairn: .*npm rebuild.*\n$/);
  });

  it('waits for an etcd that is not ready yet', async () => {
    let attempts = 0;
    const etcd = createServer((socket) => socket.destroy()).on('connection', () => attempts++);
    await once(etcd.listen(0, '127.0.0.1'), 'listening');
    const { port } = etcd.address() as AddressInfo;
    const flags = ['--listen', '127.0.0.1:0', '--data', join(directory, 'data'), '--workers', '0', '--meta', 'etcd'];
    const child = spawnCairn(['serve', ...flags, '--etcd', `http://127.0.0.1:${port}`]);
    const ended = finished(child);
    await expect.poll(() => attempts).toBeGreaterThan(2);
    child.kill();
    expect(await ended).toMatchObject({ code: exitCodes.ok, stderr: '' });
    etcd.close();
  });

  it('rejects invalid settings with a message', async () => {
    const data = join(directory, 'data');
    const exposed = await runCairn(['serve', '--listen', '0.0.0.0:0', '--data', data]);
    expect(exposed).toMatchObject({ code: exitCodes.failed, stdout: '' });
    expect(exposed.stderr).toContain('--insecure');
    const server = await startCairnServer(['--data', data]);
    const taken = await runCairn(['serve', '--listen', new URL(server.url).host, '--data', join(directory, 'other')]);
    expect(taken).toMatchObject({ code: exitCodes.failed, stdout: '' });
    await server.stop();
    for (const flags of [
      ['--durability', 'wishful'],
      ['--advertise', 'name:port'],
      ['--client-advertise', 'name:1'],
      ['--negotiate-concurrency', '0'],
      ['--cors-origin', 'a.example'],
      ['--drain-seconds', '99999999999'],
      ['--node-id', ''],
      ['--data', ''],
    ]) {
      expect((await runCairn(['serve', '--data', data, ...flags])).code).toBe(exitCodes.usage);
    }
  });
});
