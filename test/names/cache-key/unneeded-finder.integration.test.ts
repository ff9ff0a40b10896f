// A full cache evicts the blobs of removed keys before any that a key needs.

import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { putResult, sha256Of } from '../../support/build-caches/bazel-results.js';
import { directoryWithAccounts, startTestServer, type TestServer } from '../../support/servers/tiers.js';

const bytesMax = 8 * 2 ** 20;
/** Each has a file of its own, and the cache holds 26. */
const newValue = () => randomBytes(300_000);

async function startCache() {
  const { data, root } = await directoryWithAccounts();
  const cache = { bytesMax, keepSeconds: 3600, whenFull: 'evict' } as const;
  const server = await startTestServer({ data, cache, gateways: ['http', 'bazel'] });
  const client = server.client(root);
  return { server, root, retention: await client.retention(), access: await client.access() };
}

type Cache = Awaited<ReturnType<typeof startCache>>;

const statusesOf = (server: TestServer, token: string, paths: readonly string[]) =>
  Promise.all(paths.map((path) => server.status(path, { token })));

const noises: Record<string, (cache: Cache, index: number) => Promise<unknown>> = {
  'an overwrite': ({ server, root }) => server.put('/cache/noisy/key', newValue(), root),
  async 'a delete'({ server, root, retention }, index) {
    await server.put(`/cache/noisy/${index}`, newValue(), root);
    await retention.deleteCacheKey('http/noisy', `${index}`);
  },
  async "a clear of Bazel's results"({ server, root, retention }, index) {
    await putResult(server, 'noisy', `${index}`, [newValue()], root);
    await retention.clearNamespace('bazel/noisy');
  },
  async "a quota's trim"({ server, root, access }, index) {
    if (index === 0) await access.setNamespace({ namespace: 'noisy', quotaBytes: 500_000 });
    await server.put(`/cache/noisy/${index}`, newValue(), root);
    await server.runTasks();
    expect((await access.namespaces())[0]!.evicted?.keys ?? 0).toBe(index);
  },
};

it.each(Object.keys(noises))('keeps other keys, and blobs without a key, after %s', async (name) => {
  const cache = await startCache();
  const { server, root } = cache;
  const [plain, paths] = [newValue(), Array.from({ length: 12 }, (_, index) => `/cache/main/${index}`)];
  await server.put(`/cas/${sha256Of(plain)}`, plain, root);
  for (const path of paths) await server.put(path, newValue(), root);
  for (let index = 0; index < 30; index++) await noises[name]!(cache, index);
  expect(new Set(await statusesOf(server, root, [...paths, `/cas/${sha256Of(plain)}`]))).toEqual(new Set([200]));
  expect(await server.metric('cairn_cache_evicted_unneeded_bytes_total', root)).toBeGreaterThan(0);
  expect(await server.metric('cairn_cache_evicted_idle_seconds_bucket{le="3600"}', root)).toBeGreaterThan(0);
  expect(await server.metric('cairn_cache_evicted_early_blobs_total{kind="recent"}', root)).toBe(0);
});

it('keeps the values and outputs of removed keys that other keys need, also keys that are written later', async () => {
  const cache = await startCache();
  const { server, root, retention } = cache;
  const [value, output, lateValue, lateOutput] = [newValue(), newValue(), newValue(), newValue()];
  await server.put('/cache/main/value', value, root);
  const result = await putResult(server, 'main', 'early', [output], root);
  const overwrite = async (count: number) => {
    for (let index = 0; index < count; index++) await server.put('/cache/noisy/key', newValue(), root);
  };
  await overwrite(12);
  await server.put('/cache/gone/value', value, root);
  await server.put('/cache/gone/late', lateValue, root);
  await putResult(server, 'gone', 'action', [output, lateOutput], root);
  await retention.clearNamespace('http/gone');
  // The check has confirmed the late blobs, and the older values go first.
  await overwrite(13);
  expect(await server.metric('cairn_cache_evicted_unneeded_bytes_total', root)).toBeGreaterThan(0);
  await server.put('/cache/main/late', lateValue, root);
  const lateResult = await putResult(server, 'main', 'late', [lateOutput], root);
  await overwrite(30);
  const paths = ['/cache/main/value', result, '/cache/main/late', lateResult];
  expect(await statusesOf(server, root, paths)).toEqual([200, 200, 200, 200]);
});
