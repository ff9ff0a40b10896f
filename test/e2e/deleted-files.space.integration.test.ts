// The space of deleted files returns when their grace period ends, and earlier if a cache needs it.

import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import { mib } from '../../src/base/units.js';
import { startTestServer, type TestServer } from '../support/servers/tiers.js';

async function storeAndDelete(server: TestServer, name: string, versionBytes: number): Promise<void> {
  for (const _ of [1, 2]) await server.put(`/files/${name}`, randomBytes(versionBytes));
  expect(await server.status(`/files/${name}`, { method: 'DELETE' })).toBe(200);
}

const deletedNames = async (server: TestServer) =>
  (await Array.fromAsync((await server.client().files()).deleted())).map(({ file_name }) => file_name);

it('frees a deleted file after a day', async () => {
  const server = await startTestServer({});
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 24 * 3_600_000 });
  onTestFinished(() => void vi.useRealTimers());
  await storeAndDelete(server, 'yesterday', mib);
  vi.useRealTimers();
  await storeAndDelete(server, 'today', 1000);
  await server.runTasks(70);
  expect(await deletedNames(server)).toEqual(['today']);
  expect((await server.client().usage()).bytes).toBeLessThan(10_000);
});

it.each(['evict', 'refuse'] as const)('gives way in a full cache that would %s', async (whenFull) => {
  const server = await startTestServer({ cache: { bytesMax: 16 * mib, keepSeconds: 3600, whenFull } });
  await storeAndDelete(server, 'old', 5 * mib);
  await server.put('/files/small', randomBytes(mib));
  expect(await deletedNames(server)).toEqual(['old']);
  await server.put('/files/large', randomBytes(9 * mib));
  expect(await deletedNames(server)).toEqual([]);
});

it('reports the files that take most of a cache, before it refuses anything', async () => {
  const server = await startTestServer({ cache: { bytesMax: 16 * mib, keepSeconds: 3600, whenFull: 'evict' } });
  const health = async () => (await server.request('/api/v1/health')).text();
  await server.put('/files/a', randomBytes(7 * mib));
  expect(await health()).not.toContain('cache_full');
  await server.put('/files/b', randomBytes(2 * mib));
  await expect.poll(health).toContain('cache_full_of_files');
});
