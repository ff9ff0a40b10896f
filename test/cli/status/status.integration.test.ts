import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { version } from '../../../src/server/version.js';
import { silentAddress, silentUrl } from '../../support/network/silent-address.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('status');
let server: CairnServerProcess;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data'), '--node-id', 'alone']);
});

afterAll(() => server.stop());

const status = async (...args: string[]) => {
  const { code, stdout } = await runCairn(['status', '--json', ...args], { server: server.url });
  return { code, ...JSON.parse(stdout) };
};

it('explains how to start a server if none is listening', async () => {
  const { code, stdout, stderr } = await runCairn(['status'], { server: silentUrl });
  expect({ code, stdout }).toEqual({ code: exitCodes.unreachable, stdout: '' });
  expect(stderr).toMatch(new RegExp(`^cairn: .*".* serve --listen ${silentAddress}".*--server.*\n$`));
});

it.each<{ name: string; status: number; body: string }>([
  { name: 'a web site', status: 200, body: '<html>' },
  { name: 'a foreign health check', status: 200, body: '{"status":"UP"}' },
  { name: 'nothing', status: 200, body: 'null' },
  { name: 'another API', status: 404, body: '{"message":"Not Found"}' },
  { name: 'a foreign login', status: 401, body: '' },
  { name: 'a proxy without its server', status: 502, body: '<html>' },
])('reports $name as not Cairn, without advising credentials', async ({ status: code, body }) => {
  const other = createServer((_, response) => response.writeHead(code).end(body));
  await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
  const host = `127.0.0.1:${(other.address() as AddressInfo).port}`;
  const ended = await runCairn(['status'], { server: `http://${host}` });
  other.close();
  expect(ended).toMatchObject({ code: exitCodes.unreachable, stdout: '' });
  expect(ended.stderr).toMatch(new RegExp(`^cairn: ${host} (responded|returned).*\\n$`));
  expect(ended.stderr).not.toContain('--token');
});

it('prints usage and health', async () => {
  await runCairn(['put', '-'], { server: server.url, input: 'hello' });
  expect(await status()).toMatchObject({
    code: exitCodes.ok,
    server: server.url,
    version,
    status: 'serving',
    user: '',
    problems: [],
    blobs: 1,
    bytes: 5,
    files: 0,
    leader: 'alone',
    free_bytes: expect.any(Number),
  });
  const { code, stdout } = await runCairn(['status'], { server: server.url });
  expect(code).toBe(exitCodes.ok);
  for (const words of [server.url, version, '1 blob of 5 B', 'all is well']) expect(stdout).toContain(words);

  const maintenance = `${server.url}/api/v1/nodes/alone/maintenance`;
  await fetch(maintenance, { method: 'POST' });
  expect(await status()).toMatchObject({
    code: exitCodes.unwell,
    problems: [{ code: 'maintenance', state: 'failing' }],
  });
  // Follow the printed advice.
  expect((await runCairn(['status'], { server: server.url })).stdout).toContain(
    '`cairn cluster maintenance alone off`',
  );
  await runCairn(['cluster', 'maintenance', 'alone', 'off'], { server: server.url });
  expect((await status()).code).toBe(exitCodes.ok);
});

it('refuses to stop the only server, and rejects an unknown node', async () => {
  const asked = await runCairn(['cluster', 'ok-to-stop', '--json'], { server: server.url });
  expect(asked.code).toBe(exitCodes.unwell);
  expect(JSON.parse(asked.stdout)).toEqual({ node: 'alone', ok: false, obstacles: ['alone is the only server'] });
  expect((await runCairn(['cluster', 'ok-to-stop', 'other'], { server: server.url })).stderr).toContain('no node');
});

it('prints the account of the caller', async () => {
  const env = { CAIRN_PASSWORD: 'correct horse' };
  const add = ['user', 'add', 'root', '--role', 'admin'];
  expect((await runCairn(add, { server: server.url, input: 'correct horse\n' })).code).toBe(exitCodes.ok);
  expect(await status()).toMatchObject({ code: exitCodes.unwell, version, problems: [{ code: 'unauthenticated' }] });
  const { stdout } = await runCairn(['status', '--user', 'root'], { server: server.url, env });
  expect(stdout).toMatch(/^you +root: read, write, delete, admin$/m);
});
