import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type History, sumOf } from '../../../src/base/monitoring/history.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { startTestServer, startTiers, type TestServer } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

async function historyOf(server: TestServer) {
  const history = (await (await server.request('/metrics/history')).json()) as History;
  return { ...history, ...sumOf(history.samples) };
}

it('counts the work of all threads but no monitoring, survives a restart, and ignores a damaged file', async () => {
  const first = await startTestServer({ workers: 2, gateways: ['http'] });
  const { data } = first;
  await first.put('/cache/web/a', 'x'.repeat(5000));
  const paths = ['/cache/web/a', '/cache/web/a', '/cache/web/b', '/api/v1/files'];
  await Promise.all(
    [...paths, '/healthz', '/metrics', '/api/v1/raft/status', '/api/v1/tasks'].map((path) => first.get(path)),
  );
  const counts = { requests: 5, receivedBytes: 5000, keyHits: 2, keyMisses: 1 };
  await expect.poll(() => historyOf(first)).toMatchObject({ ...counts, backend: 'local', usage: { bytes: 5000 } });
  await first.server.close();

  const second = await startTestServer({ data });
  expect(await historyOf(second)).toMatchObject(counts);
  for (const minutes of ['0', '1441', '1.5', 'x', ''])
    expect(await second.status(`/metrics/history?minutes=${minutes}`)).toBe(400);
  await second.server.close();

  const path = join(data, 'history');
  await writeFile(path, (await readFile(path, 'latin1')).replace(/"keyHits":\d/, '"keyHits":7'), 'latin1');
  expect(await historyOf(await startTestServer({ data }))).toMatchObject({ keyHits: 0, usage: { bytes: 5000 } });
});

it('records what a cache evicts', async () => {
  const cache = { bytesMax: 4 * 2 ** 20, keepSeconds: 1, whenFull: 'evict' } as const;
  const server = await startTestServer({ cache, gateways: ['http'] });
  const random = seededRandom(1);
  for (let key = 0; key < 12; key++) await server.put(`/cache/web/${key}`, Buffer.from(random.bytes(400_000)));
  const { evictedBytes, evictedIdle, limitBytes } = await historyOf(server);
  expect(evictedBytes).toBeGreaterThan(0);
  expect([evictedIdle.reduce((sum, count) => sum + count), limitBytes]).toEqual([
    evictedBytes / 400_000,
    cache.bytesMax,
  ]);
});

it('of a server on a bucket describes the bucket, and survives a restart', async () => {
  const bucket = { url: 's3://test', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore() };
  const first = await startTestServer({ bucket, gateways: ['http'] });
  await first.put('/cache/web/a', 'x'.repeat(5000));
  await first.get('/cache/web/a');
  await first.server.close();
  const objects = new MemoryObjectStore(bucket.objects.objects);
  const second = await startTestServer({ bucket: { ...bucket, objects }, data: first.data });
  await expect.poll(() => historyOf(second)).toMatchObject({ backend: 'bucket', keyHits: 1, usage: { bytes: 5000 } });
});

it('of a tier describes its local copies, also without its upstream', async () => {
  const { central, tier, cut } = await startTiers();
  await central.put('/cache/web/a', 'x'.repeat(5000));
  await central.put('/cache/web/b', 'y'.repeat(7000));
  await tier.get('/cache/web/a');
  await expect.poll(() => historyOf(tier)).toMatchObject({ backend: 'tier', localMisses: 1, usage: { bytes: 5000 } });
  cut();
  expect((await historyOf(tier)).usage?.bytes).toBe(5000);
});
