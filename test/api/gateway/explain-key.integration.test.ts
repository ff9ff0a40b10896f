// Every build tool against every cause of a miss. Each tool is a pull request's job, whose token has only its own namespace.

import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { MissCause, MissLimit } from '../../../src/base/names/miss-cause.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { newOutput, toolJobs } from '../../support/build-caches/build-tool-jobs.js';
import { directoryWithAccounts, startTestServer, startTier } from '../../support/servers/tiers.js';

type Tool = keyof typeof toolJobs;
type Cache = Awaited<ReturnType<typeof startCache>>;
type Job = Awaited<ReturnType<Cache['openJob']>>;

const tools = Object.keys(toolJobs) as Tool[];
const [smallBytes, cacheBytes] = [300_000, 8 * 2 ** 20];

async function startCache(workers: number, limits: Partial<ServerConfig['cache']> = {}) {
  const { data, root, office } = await directoryWithAccounts();
  const cache = { bytesMax: cacheBytes, keepSeconds: 3600, whenFull: 'evict' as const, ...limits };
  const server = await startTestServer({ gateways: ['bazel', 'http', 'turbo', 'nx'], cache, data, workers });
  const client = server.client(root);
  const [access, accounts, retention] = [await client.access(), await client.accounts(), await client.retention()];
  await access.setNamespace({ namespace: 'web/pr/*', fallback: 'web/main' });
  async function openJob(tool: Tool, through = server) {
    const namespace = `web/pr/${tool}`;
    const { token } = await accounts.createToken({ grants: [{ namespace, operations: ['read', 'write'] }] });
    const [job, own] = [await toolJobs[tool](through, token, namespace), await server.client(token).retention()];
    return { ...job, tool, token, own, why: async () => (await own.explainCacheKey(...job.seen))[0]! };
  }
  return { server, office, client, access, retention, openJob };
}

const uploadAll = (jobs: readonly Job[]) => Promise.all(jobs.map((job) => job.upload(newOutput())));
const hitCount = async (jobs: readonly Job[]) =>
  (await Promise.all(jobs.map((job) => job.why()))).filter(({ missCause }) => missCause === undefined).length;

async function setQuotas({ access }: Cache) {
  await access.setNamespace({ namespace: 'web/pr', quotaBytes: cacheBytes / 2 });
  await access.setNamespace({ namespace: 'web/pr/*', quotaBytes: smallBytes });
}

interface Row {
  readonly name: string;
  readonly limits?: Partial<ServerConfig['cache']>;
  provoke(cache: Cache, jobs: readonly Job[]): Promise<unknown>;
  /** Any of them. None for a hit. */
  readonly causes: readonly MissCause[];
  readonly limit?: MissLimit;
  readonly isRefused?: true;
  /** The tools that send no key with the refused blob. Their uploads fail with an error that names the limit. */
  readonly unseen?: readonly Tool[];
}

const quota: MissLimit = { kind: 'quota', namespace: 'web/pr/*', bytes: smallBytes };

const rows: readonly Row[] = [
  { name: 'a hit', provoke: (_, jobs) => uploadAll(jobs), causes: [] },
  { name: 'a key that was never stored', provoke: async () => {}, causes: ['never_stored'] },
  {
    name: 'an eviction',
    async provoke({ client }, jobs) {
      await uploadAll(jobs);
      while ((await hitCount(jobs)) > 0) await client.put(randomBytes(1_000_000));
    },
    causes: ['evicted', 'output_missing'],
    limit: { kind: 'cache_size' },
  },
  {
    name: 'a deletion',
    async provoke({ retention }, jobs) {
      await uploadAll(jobs);
      for (const { seen } of jobs) await retention.deleteCacheKey(...seen, { anySpelling: true });
    },
    causes: ['deleted'],
  },
  {
    name: 'a removal by a quota',
    async provoke(cache, jobs) {
      await uploadAll(jobs);
      await setQuotas(cache);
      await cache.server.runTasks();
      expect(await hitCount(jobs)).toBe(0);
    },
    causes: ['quota'],
    limit: quota,
  },
  {
    name: 'an upload above the quota',
    provoke: (cache, jobs) => setQuotas(cache).then(() => uploadAll(jobs)),
    causes: ['quota'],
    limit: quota,
    isRefused: true,
    unseen: ['nix'],
  },
  {
    name: 'an upload above --max-blob-size',
    limits: { blobBytesMax: 10_000 },
    provoke: (_, jobs) => uploadAll(jobs),
    causes: ['refused'],
    limit: { kind: 'max_blob_size' },
    isRefused: true,
    unseen: ['nix', 'directory'],
  },
  {
    name: 'an upload above the size of the cache',
    limits: { bytesMax: smallBytes },
    provoke: (_, jobs) => uploadAll(jobs),
    causes: ['refused'],
    limit: { kind: 'cache_size' },
    isRefused: true,
    unseen: ['nix'],
  },
];

describe.each([0, 3])('with %i workers', (workers) => {
  // Only a refusal is remembered by the thread that serves the request.
  const own = rows.filter(({ isRefused, limit }) => workers === 0 || (isRefused && limit === quota));
  it.each(own)('explains and counts $name for every tool', async (row) => {
    const cache = await startCache(workers, row.limits);
    const jobs = await Promise.all(tools.map((tool) => cache.openJob(tool)));
    await row.provoke(cache, jobs);
    for (const job of jobs) {
      const { causes, limit, isRefused = false } = row.unseen?.includes(job.tool) ? rows[1]! : row;
      const [isHit, state, { namespaces }] = [await job.isHit(), await job.why(), await job.own.namespaces()];
      const counted = Object.entries(namespaces[0]!.missCauses).filter(([, count]) => count > 0);
      const cause = causes.length > 0 ? expect.toBeOneOf([...causes]) : undefined;
      expect
        .soft({ isHit, cause: state.missCause, limit: state.limit, isRefused: 'refusedAt' in state, counted }, job.tool)
        .toEqual({ isHit: cause === undefined, cause, limit, isRefused, counted: cause ? [[cause, 1]] : [] });
      expect.soft(namespaces.map(({ name }) => name)).toEqual([job.seen[0]]);
    }
  });
});

it.each(['gocacheprog', 'bazel', 'nix'] as const)('reports a missing output of %s', async (tool) => {
  const { client, openJob } = await startCache(0);
  const [job, output] = [await openJob(tool), newOutput()];
  await job.upload(output);
  expect((await job.why()).bytes).toBeGreaterThan(tool === 'nix' ? 0 : output.length);
  await client.delete([digestBlob(output).hash], { force: true });
  expect([await job.isHit(), (await job.why()).missCause]).toEqual([false, 'output_missing']);
});

it('reports a full cache that refuses uploads, and its size only to a caller that may read everything', async () => {
  const { client, retention, openJob } = await startCache(1, { bytesMax: 2 ** 21, whenFull: 'refuse' });
  const job = await openJob('turborepo');
  while (await client.put(newOutput()).catch(() => undefined));
  await job.upload(newOutput());
  expect(await job.why()).toMatchObject({ missCause: 'refused', limit: { kind: 'cache_size', bytes: undefined } });
  expect(await retention.explainCacheKey(...job.seen)).toMatchObject([{ limit: { bytes: 2 ** 21 } }, {}]);
});

it('forgets a refusal once the key is stored, and hides an outer quota from a public reader', async () => {
  const { server, client, access, retention, openJob } = await startCache(0);
  await access.setNamespace({ namespace: 'web', quotaBytes: smallBytes });
  await access.setNamespace({ namespace: 'web/pr/turborepo', isPublic: true });
  const [job, other] = [await openJob('turborepo'), await openJob('nx')];
  await job.upload(newOutput());
  const { limit, refusedAt } = await job.why();
  expect(limit).toEqual({ kind: 'quota', namespace: 'web', bytes: smallBytes });
  const [hidden] = await other.own.explainCacheKey(...job.seen);
  expect([hidden!.missCause, hidden!.limit]).toEqual(['quota', undefined]);

  await access.setNamespace({ namespace: 'web', quotaBytes: 0 });
  await expect.poll(Date.now).toBeGreaterThan(refusedAt!);
  const output = newOutput();
  await job.upload(output);
  await client.delete([digestBlob(output).hash], { force: true });
  expect((await job.why()).missCause).toBe('evicted');

  // The action in a call's metadata is the client's claim.
  await access.setNamespace({ namespace: 'web', quotaBytes: smallBytes });
  const foreign = await toolJobs.bazel(server, other.token, 'web/main');
  await foreign.upload(newOutput());
  expect(await retention.explainCacheKey(...foreign.seen)).toMatchObject([{ missCause: 'never_stored' }]);
});

it.each([
  ['turborepo', { blobBytesMax: smallBytes }, 'max_blob_size'],
  ['directory', { bytesMax: smallBytes }, 'cache_size'],
] as const)('reports that it has refused the upload of %s behind a tier', async (tool, limits, kind) => {
  const { server, office, openJob } = await startCache(0, limits);
  const job = await openJob(tool, await startTier({ urls: [server.url], token: office }));
  await job.upload(newOutput());
  expect(await job.why()).toMatchObject({ missCause: 'refused', limit: { kind } });
});
