// Each miss has a cause: in the counters, in the listing of the namespaces, and in the explanation of one key.

import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { putResult, sha256Of } from '../../support/build-caches/bazel-results.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { directoryWithAccounts, startTestServer, startTier } from '../../support/servers/tiers.js';

const settings: Partial<ServerConfig> = {
  gateways: ['bazel', 'http', 'turbo'],
  cache: { bytesMax: 2 * 2 ** 20, keepSeconds: 3600, whenFull: 'evict' },
};
const turbo = (team: string, key: string) => `/v8/artifacts/${key}?slug=${team}`;

async function startCache(more: Partial<ServerConfig> = {}) {
  const accounts = await directoryWithAccounts();
  const { data, root } = accounts;
  const server = await startTestServer({ ...settings, ...more, data });
  const client = server.client(root);
  const retention = await client.retention();
  return {
    ...accounts,
    server,
    client,
    retention,
    access: await client.access(),
    causeOf: async (namespace: string, key: string) => (await retention.explainCacheKey(namespace, key))[0]!.missCause,
    rowOf: async (namespace: string, splitInner = false) =>
      (await retention.namespaces({ splitInner })).namespaces.find(({ name }) => name === namespace),
    async tokenFor(namespace: string) {
      const grants = [{ namespace, operations: ['read' as const] }];
      return (await (await client.accounts()).createToken({ grants })).token;
    },
  };
}

it.each([0, 2])('counts and explains each cause with %i workers, and keeps them through a restart', async (workers) => {
  lowerLimits(gcLimits, { staleKeyRecordsPauseMilliseconds: 50 });
  const { server, data, root, client, retention, access, causeOf, rowOf } = await startCache({ workers });
  await server.put(turbo('web', 'evicted'), randomBytes(1_200_000), root);
  await client.put(randomBytes(1_200_000));
  expect(await causeOf('turbo/web', 'evicted')).toBe('evicted');
  const hasRecords = async () => {
    // An eviction during a scan starts no other one, but a later deletion does.
    await client.delete([(await client.put(randomBytes(8))).digest.hash]);
    return !(await retention.notes().next()).done;
  };
  await expect.poll(hasRecords).toBe(false);

  await server.put(turbo('web', 'deleted'), 'value', root);
  await retention.deleteCacheKey('turbo/web', 'deleted');
  await access.setNamespace({ namespace: 'web', quotaBytes: 1000 });
  await server.put(turbo('web', 'quota'), randomBytes(2000), root);
  await server.runTasks();
  expect(await causeOf('turbo/web', 'quota')).toBe('quota');
  const causes = ['evicted', 'deleted', 'quota', 'never_stored'];
  for (const cause of causes) {
    expect(await server.status(turbo('web', cause), { token: root })).toBe(404);
    expect(await causeOf('turbo/web', cause)).toBe(cause);
    expect(await server.metric(`cairn_key_misses_total{namespace="turbo/web",cause="${cause}"}`, root)).toBe(1);
  }
  const missCauses = { ...Object.fromEntries(causes.map((cause) => [cause, 1])), output_missing: 0, unknown: 0 };
  expect(await rowOf('turbo/web')).toMatchObject({ keys: 0, hits: 0, misses: 4, missCauses });

  const output = randomBytes(100);
  const result = await putResult(server, 'main', 'action', [output], root);
  await client.delete([digestBlob(output).hash]);
  expect(await server.status(result, { token: root })).toBe(404);
  expect((await rowOf('bazel/main'))!.missCauses.output_missing).toBe(1);
  expect(await causeOf('bazel/main', sha256Of('action'))).toBe('output_missing');

  await server.server.close();
  const restarted = await (await startTestServer({ ...settings, data })).client(root).retention();
  const explained = await Promise.all(causes.map((key) => restarted.explainCacheKey('turbo/web', key)));
  expect(explained.map(([state]) => state!.missCause)).toEqual(causes);
});

it("counts the lookups behind a tier, and a fallback's hits, but no probes and no reads of blobs", async () => {
  const { server, root, office, retention, access, rowOf } = await startCache();
  await access.setNamespace({ namespace: 'web/pr/*', fallback: 'web/main' });
  const tier = await startTier({ urls: [server.url], token: office });
  for (const key of ['task', 'gone']) await server.put(turbo('web/main', key), key, root);
  await retention.deleteCacheKey('turbo/web/main', 'gone');
  for (const method of ['GET', 'HEAD']) {
    for (const key of ['task', 'task', 'gone']) await tier.status(turbo('web/pr/7', key), { method, token: root });
  }
  expect(await rowOf('turbo/web/pr/7')).toMatchObject({ keys: 0, hits: 2, misses: 1, missCauses: { deleted: 1 } });
  expect(await rowOf('turbo/web/main')).toMatchObject({ keys: 1, hits: 0, misses: 0, fallbackHits: 2 });
  expect(await tier.metric('cairn_key_misses_total{namespace="turbo/web/pr/7",cause="deleted"}', root)).toBe(1);

  await server.put(`/cache/web/cas/${sha256Of('blob')}`, 'blob', root);
  expect(await server.get(`/cache/web/cas/${sha256Of('blob')}`, root)).toBe('blob');
  expect(await rowOf('http/web')).toBeUndefined();
  expect((await retention.namespaces({ measureKeyless: true })).keylessBytes).toBe('gone'.length + 'blob'.length);
});

it('tells a caller nothing about a fallback, a namespace or a quota that it may not read', async () => {
  const { server, root, retention, access, tokenFor, rowOf } = await startCache();
  await access.setNamespace({ namespace: 'web/pr/*', fallback: 'web/main' });
  for (const namespace of ['web/main', 'web/pr/7']) await access.setNamespace({ namespace, quotaBytes: 5000 });
  await server.put(turbo('web/main', 'task'), 'value', root);
  expect(await retention.explainCacheKey('turbo/web/pr/7', 'task')).toMatchObject([
    { namespace: 'turbo/web/pr/7', missCause: 'never_stored' },
    { namespace: 'turbo/web/main', missCause: undefined, bytes: 5, writer: { account: 'root' } },
  ]);
  expect(await rowOf('turbo/web/pr/7')).toBeUndefined();
  await retention.deleteCacheKey('turbo/web/main', 'task');

  const token = await tokenFor('web/pr/7');
  await server.status(turbo('web/main', 'task'), { token: root });
  await server.status(turbo('web/pr/7', 'task'), { token });
  const own = await server.client(token).retention();
  expect(await own.explainCacheKey('turbo/web/pr/7', 'task')).toMatchObject([{ missCause: 'never_stored' }]);
  await server.put(turbo('web/pr/7', 'own'), 'value', root);
  const [shown, hidden] = await Promise.all(
    [retention, own].map((each) => each.explainCacheKey('turbo/web/pr/7', 'own')),
  );
  expect([shown![0]!.usedAt, hidden![0]!.usedAt]).toEqual([expect.anything(), undefined]);
  await expect(own.explainCacheKey('turbo/web/main', 'task')).rejects.toMatchObject({ code: 'permission_denied' });
  const usage = await own.namespaces({ measureKeyless: true, splitInner: true });
  expect(usage.namespaces).toMatchObject([{ name: 'turbo/web/pr/7', missCauses: { never_stored: 1, deleted: 0 } }]);
  expect(usage.keylessBytes).toBeUndefined();
  const metrics = await server.get('/metrics', token);
  expect(metrics).toContain('cairn_quota_bytes{quota="web/pr/7"} 5000');
  expect(metrics).not.toContain('web/main');
});

it('splits an http namespace by its settings, and has metrics for each quota', async () => {
  const { server, root, access, rowOf } = await startCache({ workers: 2 });
  await access.setNamespace({ namespace: 'web/main', quotaBytes: 1000 });
  await access.setNamespace({ namespace: 'web/pr/*', fallback: 'web/main' });
  for (const path of ['main/a', 'pr/7/b', 'other/c']) await server.put(`/cache/web/${path}`, path, root);
  for (const path of ['pr/7/a', 'pr/7/b', 'pr/7/c', 'other/c']) await server.get(`/cache/web/${path}`, root);
  expect(await rowOf('http/web')).toMatchObject({ keys: 3, hits: 3, misses: 1 });
  expect(await rowOf('http/web', true)).toMatchObject({ keys: 1, hits: 1, misses: 0, fallbackHits: 0 });
  expect(await rowOf('http/web/pr/7', true)).toMatchObject({ keys: 1, hits: 2, misses: 1 });
  expect(await rowOf('http/web/main', true)).toMatchObject({ keys: 1, hits: 0, fallbackHits: 1 });
  expect(await server.get('/metrics', root)).not.toContain('http/web/');

  await server.put('/cache/web/main/large', randomBytes(2000), root);
  const ofQuota = (name: string) => server.metric(`cairn_quota_${name}{quota="web/main"}`, root);
  await server.runTasks();
  expect(await Promise.all(['bytes', 'used_bytes', 'deleted_keys_total'].map(ofQuota))).toEqual([1000, 128, 1]);
  expect(await ofQuota('deleted_age_seconds')).toBeGreaterThanOrEqual(0);
});

it('sums the keys that the quota of a `*` has deleted, for callers that may read all its namespaces', async () => {
  const { server, root, access, tokenFor } = await startCache();
  await access.setNamespace({ namespace: 'web/pr/*', quotaBytes: 1000 });
  for (const pull of [7, 8]) await server.put(turbo(`web/pr/${pull}`, 'large'), randomBytes(2000), root);
  await server.runTasks();
  expect(await server.metric('cairn_quota_deleted_keys_total{quota="web/pr/*"}', root)).toBe(2);
  expect(await access.namespaces()).toMatchObject([{ namespace: 'web/pr/*', evicted: { keys: 2 } }]);
  const token = await tokenFor('web/pr/7');
  const [shared] = await (await server.client(token).access()).namespaces();
  expect([shared!.namespace, shared!.evicted]).toEqual(['web/pr/*', undefined]);
  expect(await server.get('/metrics', token)).not.toContain('quota="web/pr/*"');
});

it('gives a caller the row of its inner namespace, and marks a row whose lookups it may not see', async () => {
  const { server, root, client, access } = await startCache({ workers: 2 });
  for (const namespace of ['web/pr/*', 'mobile/pr/*']) await access.setNamespace({ namespace, quotaBytes: 5000 });
  for (const path of ['web/pr/7', 'web/pr/8', 'mobile/pr/7', 'docs/main']) {
    await server.put(`/cache/${path}/a`, path, root);
    for (const key of ['a', 'b']) await server.get(`/cache/${path}/${key}`, root);
  }
  const grants = ['web/pr/7', 'mobile', 'docs/main'].map((namespace) => ({ namespace, operations: ['read' as const] }));
  const { token } = await (await client.accounts()).createToken({ grants });
  const { namespaces } = await (await server.client(token).retention()).namespaces();
  expect(
    namespaces.map(({ name, keys, hits, misses, hidesLookups }) => [name, keys, hits, misses, hidesLookups]).sort(),
  ).toEqual([
    ['http/docs', 1, 0, 0, true],
    ['http/mobile', 1, 1, 1, undefined],
    ['http/web/pr/7', 1, 1, 1, undefined],
  ]);
});

it('advises a larger cache only if eviction causes many misses', async () => {
  const { server, root } = await startCache();
  const advice = async () =>
    /"cache_evicts_early".*?"advice":"([^"]*)/.exec(`${await server.get('/api/v1/health', root)}`)?.[1];
  for (const key of ['old', 'new']) await server.put(turbo('web', key), randomBytes(1_200_000), root);
  await server.get(turbo('web', 'other'), root);
  await expect.poll(advice).toMatch(/only 0% of the misses, so a larger cache would gain few hits/);
  await server.get(turbo('web', 'old'), root);
  await expect.poll(advice).toMatch(/50% of the misses: raise --cache/);
  for (let index = 0; index < 10; index++) await server.get(turbo('other', `${index}`), root);
  await expect.poll(advice).toMatch(/only 8% of the misses, but up to 50% in one namespace/);
});
