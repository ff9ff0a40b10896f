import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Server, type ServerOptions, startServer } from '../../src/server/embedded-server.js';

const hello = '/blobs/ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f';
const servers: Server[] = [];
let temporary: string;

beforeEach(async () => {
  temporary = await mkdtemp(join(tmpdir(), 'cairn-embedded-'));
  vi.stubEnv('TMPDIR', temporary);
});

afterEach(async () => {
  vi.unstubAllEnvs();
  for (const server of servers.splice(0)) await server.close();
  await rm(temporary, { recursive: true });
});

async function start(options?: ServerOptions): Promise<Server> {
  servers.push(await startServer(options));
  return servers.at(-1)!;
}

const put = (url: string) => fetch(url, { method: 'PUT', body: 'hello' });
const get = async (url: string) => (await fetch(url)).text();

it('gives each server its own port and store, and deletes the store when it closes', async () => {
  const [one, other] = [await start(), await start({ data: undefined })];
  await put(one.url + hello);
  expect(await get(one.url + hello)).toBe('hello');
  expect((await fetch(other.url + hello)).status).toBe(404);
  expect(await readdir(temporary)).toHaveLength(2);
  await Promise.all([one.close(), one.close(), other.close()]);
  expect(await readdir(temporary)).toEqual([]);
});

it('keeps a directory that the caller names, also when a second server fails to open it', async () => {
  const data = join(temporary, 'data');
  const first = await start({ data });
  await put(first.url + hello);
  await expect(start({ data })).rejects.toMatchObject({ name: 'CairnError' });
  await first.close();
  expect(await get((await start({ data })).url + hello)).toBe('hello');
});

it('leaves nothing behind if the port is in use', async () => {
  const port = Number(new URL((await start()).url).port);
  await expect(start({ port })).rejects.toMatchObject({ code: 'unavailable' });
  expect(await readdir(temporary)).toHaveLength(1);
});

it('serves build tools and other origins on request', async () => {
  const origin = 'http://localhost:5173';
  const { url } = await start({ cacheBytes: 2 ** 30, corsOrigins: [origin] });
  await put(`${url}/cache/tool/key`);
  const response = await fetch(`${url}/cache/tool/key`, { headers: { origin } });
  expect([await response.text(), response.headers.get('access-control-allow-origin')]).toEqual(['hello', origin]);
});

it('turns a store with permanent blobs into a cache only with evictExisting', async () => {
  const data = join(temporary, 'data');
  const first = await start({ data });
  expect((await fetch(`${first.url}/blobs`, { method: 'POST', body: 'hello' })).ok).toBe(true);
  await first.close();
  await expect(start({ data, cacheBytes: 2 ** 30 })).rejects.toMatchObject({ code: 'failed_precondition' });
  await (await start({ data, cacheBytes: 2 ** 30, evictExisting: true })).close();
});

it.each<object>([{ dir: 'data' }, { data: '' }, { port: '9000' }, { cacheBytes: 50 }, { logLevel: 'loud' }])(
  'refuses %j by name',
  async (options) => {
    const message = expect.stringContaining(`options.${Object.keys(options)[0]}:`);
    await expect(start(options)).rejects.toMatchObject({ code: 'invalid_argument', message });
    expect(await readdir(temporary)).toEqual([]);
  },
);
