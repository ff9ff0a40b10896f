// What a cache knows about its evicted and refused keys after a restart.

import { randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { startTestServer, testDirectory } from '../../support/servers/tiers.js';

const known = ['evicted', 'refused', 'never_stored'];
const unknown = known.map(() => 'unknown');

async function start(data: string, bytesMax = 2 ** 21) {
  const server = await startTestServer({
    data,
    gateways: ['http'],
    cache: { bytesMax, keepSeconds: 3600, whenFull: 'evict' },
  });
  const client = server.client();
  const retention = await client.retention();
  const causes = () =>
    Promise.all(known.map(async (key) => (await retention.explainCacheKey('http/web', key))[0]!.missCause));
  return { ...server, client, retention, causes };
}

async function stoppedCache() {
  lowerLimits(gcLimits, { staleKeyRecordsPauseMilliseconds: 50 });
  const data = await testDirectory();
  const { server, put, status, client, retention, causes } = await start(data);
  await put('/cache/web/evicted', randomBytes(1_200_000));
  await client.put(randomBytes(1_200_000));
  const hasRecords = async () => {
    await client.delete([(await client.put(randomBytes(8))).digest.hash]);
    return !(await retention.notes().next()).done;
  };
  await expect.poll(hasRecords).toBe(false);
  await status('/cache/web/refused', { method: 'PUT', body: randomBytes(2 ** 21) });
  expect(await causes()).toEqual(known);
  await server.close();
  return { data, path: join(data, 'evicted-keys') };
}

it('keeps the causes through restarts, also with a larger size', async () => {
  const { data } = await stoppedCache();
  for (const bytesMax of [2 ** 21, 2 ** 32]) {
    const { server, causes } = await start(data, bytesMax);
    expect(await causes()).toEqual(known);
    expect(await readdir(data)).not.toContain('evicted-keys');
    await server.close();
  }
});

const spoilers: Record<string, (path: string, data: string) => Promise<void>> = {
  'missing, as after a crash': (path) => rm(path),
  truncated: async (path) => writeFile(path, (await readFile(path)).subarray(0, -1)),
  damaged: async (path) => writeFile(path, (await readFile(path)).fill(1, 1000, 1001)),
  'a directory': (path) => rm(path).then(() => mkdir(path)),
  // An earlier release leaves the file alone.
  async stale(path, data) {
    const saved = await readFile(path);
    const { server, put } = await start(data);
    await put('/cache/web/other', 'value');
    await server.close();
    await writeFile(path, saved);
  },
};

it.each(Object.entries(spoilers))('starts, and knows no cause, if the file is %s', async (_, spoil) => {
  const { data, path } = await stoppedCache();
  await spoil(path, data);
  expect(await (await start(data)).causes()).toEqual(unknown);
});
