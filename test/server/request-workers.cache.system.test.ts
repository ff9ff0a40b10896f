// A cache with three workers: what a request changes through one of them holds in all, also while the cache evicts, and
// when a worker dies. The tests share one server, and the last one leaves it full.

import { hash } from 'node:crypto';
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { Agent, type OutgoingHttpHeaders, request } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mib } from '../../src/base/units.js';
import { withOfflineAccounts } from '../../src/server/offline/offline-accounts.js';
import { password } from '../support/access/accounts.js';
import { TeamCaller } from '../support/access/teams.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';
import { killWorker, mortalWorkers } from '../support/processes/mortal-workers.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const data = suiteDirectory('cache-workers');
const random = seededRandom(1);
/** A worker sends the first with its key, and spools the second. */
const sizes = [3000, 600_000];
/** A connection goes to the worker that has the fewest, so these reach all three, whatever else is open. */
const connections = Array.from({ length: 9 }, () => new Agent({ keepAlive: true, maxSockets: 1 }));
let server: CairnServerProcess;
let root: TeamCaller;

beforeAll(async () => {
  const { token } = await withOfflineAccounts({ data, make: true }, async (admin) => {
    await admin.addAccount({ name: 'root', roles: ['admin'] });
    return admin.createToken({ account: 'root' });
  });
  const flags = ['--data', data, '--max-size', '32MiB', '--gateway', 'all', '--workers', '3'];
  server = await startCairnServer(flags, { ownProcess: true, env: mortalWorkers });
  root = new TeamCaller(server.url, token);
  const access = await root.client.access();
  await access.setNamespace({ namespace: 'once', isWriteOnce: true });
  await access.setNamespace({ namespace: 'small', quotaBytes: mib });
});
afterAll(async () => {
  root.close();
  for (const agent of connections) agent.destroy();
  await server.stop();
});

function begin(agent: Agent | false, line: string, headers?: OutgoingHttpHeaders) {
  const [method, path] = line.split(' ');
  return request(server.url, { agent, method, path, headers: { authorization: `Bearer ${root.token}`, ...headers } });
}

const sha256 = (bytes: Uint8Array) => hash('sha256', bytes);
const temporaryFiles = () => readdir(join(data, 'temp'));

/** The SHA-256 of a successful download, or else the status. */
async function send(agent: Agent | false, line: string, body?: Uint8Array, headers?: OutgoingHttpHeaders) {
  const [response] = await once(begin(agent, line, headers).end(body), 'response');
  const bytes = Buffer.concat(await response.toArray());
  return line.startsWith('GET') && response.statusCode === 200 ? sha256(bytes) : (response.statusCode as number);
}

/** The distinct outcomes on all connections. */
async function readEverywhere(path: string, headers?: OutgoingHttpHeaders) {
  return [...new Set(await Promise.all(connections.map((agent) => send(agent, `GET ${path}`, undefined, headers))))];
}

async function enterMaintenance(): Promise<void> {
  await root.http('POST /api/v1/nodes/node-1/maintenance');
  onTestFinished(async () => void (await root.http('DELETE /api/v1/nodes/node-1/maintenance')));
}

describe.each(sizes)('a value of %i bytes', (size) => {
  it('is replaced and deleted in all workers at once', async () => {
    for (const path of ['/v8/artifacts/replaced', '/cache/web/replaced']) {
      for (const agent of connections.slice(0, 2)) {
        const value = random.bytes(size);
        await send(agent, `PUT ${path}`, value);
        expect(await readEverywhere(path)).toEqual([sha256(value)]);
      }
    }
    await send(false, 'DELETE /cache/web/replaced');
    expect(await readEverywhere('/cache/web/replaced')).toEqual([404]);
  });

  it.each([
    { path: `/cache/once/${size}`, headers: {}, refusal: 409 },
    { path: `/files/web/${size}`, headers: { 'if-none-match': '*' }, refusal: 412 },
  ])('has one winner among concurrent writers of $path', async ({ path, headers, refusal }) => {
    const values = connections.map(() => random.bytes(size));
    const statuses = await Promise.all(connections.map((agent, at) => send(agent, `PUT ${path}`, values[at], headers)));
    expect(await readEverywhere(path)).toEqual(values.filter((_, at) => statuses[at] !== refusal).map(sha256));
  });

  it('is refused in maintenance, and leaves no file behind', async () => {
    await enterMaintenance();
    const value = random.bytes(size);
    for (const line of ['PUT /cache/web/refused', `PUT /lfs/web/objects/${sha256(value)}`, 'POST /blobs'])
      expect(await send(connections[0]!, line, value), line).toBe(503);
    expect(await send(connections[0]!, 'PUT /cache/web/refused', value, { 'user-agent': 'Gradle/9' })).toBe(200);
    expect(await readEverywhere('/cache/web/refused')).toEqual([404]);
    expect(await temporaryFiles()).toEqual([]);
  });
});

it('refuses a large value in maintenance before its body', async () => {
  await enterMaintenance();
  const upload = begin(false, 'PUT /cache/web/refused', { 'content-length': mib, expect: '100-continue' });
  upload.on('continue', () => upload.destroy(new Error('the server has asked for the body')));
  const [response] = await once(upload, 'response');
  expect(response.destroy().statusCode).toBe(503);
});

it('counts the values of all workers in one quota', async () => {
  expect(await send(connections[0]!, 'PUT /cache/small/huge', random.bytes(2 * mib))).toBe(413);
  await Promise.all(connections.map((agent, at) => send(agent, `PUT /cache/small/${at}`, random.bytes(600_000))));
  const statuses = () => Promise.all(connections.map((agent, at) => send(agent, `HEAD /cache/small/${at}`)));
  await expect.poll(async () => (await statuses()).filter((status) => status === 200)).toHaveLength(1);
});

it('refuses each form of credentials in all workers as soon as it is revoked', async () => {
  const accounts = await root.client.accounts();
  await accounts.addAccount({ name: 'ci', roles: [], password, grants: [{ namespace: 'web', operations: ['read'] }] });
  const { token, id } = await accounts.createToken({ account: 'ci' });
  const forms = [`Bearer ${token}`, `Basic ${btoa(`token:${token}`)}`, `Basic ${btoa(`ci:${password}`)}`];
  const outcomes = () =>
    Promise.all(forms.map((authorization) => readEverywhere('/cache/web/none', { authorization })));
  expect(await outcomes()).toEqual([[404], [404], [404]]);
  await accounts.revokeToken('ci', id);
  expect(await outcomes()).toEqual([[401], [401], [404]]);
  await accounts.setGrant('ci', { namespace: 'web', operations: [] });
  expect(await outcomes()).toEqual([[401], [401], [403]]);
});

it('keeps the old value, and lets tus resume, when the workers die during the uploads', async () => {
  const [old, value] = [random.bytes(3000), random.bytes(2 * mib)];
  await Promise.all(connections.map((agent) => send(agent, 'PUT /cache/web/cut', old)));
  const tus = { 'tus-resumable': '1.0.0' };
  const creation = { 'upload-length': `${value.length}`, 'upload-metadata': `filename ${btoa('web/cut')}`, ...tus };
  const { location } = (await root.http('POST /api/v1/tus', '', creation)).headers;
  const patch = `PATCH ${new URL(`${location}`, `${server.url}/api/v1/tus`).pathname}`;
  const from = (offset: number) => ({
    'upload-offset': offset,
    'content-type': 'application/offset+octet-stream',
    ...tus,
  });
  await send(false, patch, value.subarray(0, 1000), from(0));
  const uploads = [begin(false, patch, from(1000)), begin(false, 'PUT /cache/web/cut')];
  for (const upload of uploads) upload.on('error', () => {}).write(value.subarray(1000, -1));
  await expect.poll(temporaryFiles).not.toEqual([]);

  await Promise.all(connections.map((agent) => killWorker(server.url, agent)));
  await expect.poll(temporaryFiles).toEqual([]);
  await expect.poll(() => readEverywhere('/cache/web/cut')).toEqual([sha256(old)]);
  await expect.poll(() => send(false, patch, value.subarray(1000), from(1000))).toBe(204);
  expect(await readEverywhere('/files/web/cut')).toEqual([sha256(value)]);
});

it('accepts every value, and serves no wrong one, while there is space for only a few', async () => {
  // Its lease leaves little more than the uploads in flight need.
  await root.client.put(random.bytes(21 * mib));
  const outcomes = new Set<unknown>();
  const build = async (agent: Agent, job: number) => {
    for (let step = 0; step < 16; step++) {
      const [path, value] = [`/cache/full/${job}-${step % 8}`, random.bytes(step % 4 ? 600_000 : 50_000)];
      outcomes.add(`PUT ${await send(agent, `PUT ${path}`, value)}`);
      const found = await send(agent, `GET ${path}`);
      if (found !== 404) outcomes.add(found === sha256(value) ? 'hit' : found);
    }
  };
  await Promise.all(connections.map(build));
  expect([...outcomes].sort()).toEqual(['PUT 200', 'hit']);
});
