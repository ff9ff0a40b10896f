// Folders of a data set in a cluster, and what one costs beside 200,000 other files.

import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { type CairnClient, connect } from '../../src/client/client.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { noise } from '../support/content/edits.js';
import { all, file, NodeShelf, sorted } from '../support/content/trees.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { testDirectory } from '../support/servers/tiers.js';

const cache = suiteDirectory('data-set-folders');
const cluster = useCluster();

beforeAll(() => void vi.stubEnv('XDG_CACHE_HOME', cache));
afterAll(() => void vi.unstubAllEnvs());

function clientOf(url: string): CairnClient {
  const client = connect(url);
  onTestFinished(() => client.close());
  return client;
}

it('loses no folder of 20 concurrent jobs on three nodes, under GC', async () => {
  const clients = cluster().group.urls.map(clientOf);
  const days = Array.from({ length: 20 }, (_, day) => `${10 + day}`);
  const directories = await Promise.all(days.map((day) => jobWith({ rows: day })));
  const jobs = days.map((into, at) => clients[at % 3]!.sync(directories[at]!, { name: 'sales', into }));
  const [synced] = await Promise.all([Promise.all(jobs), runCairn(['gc'], { server: cluster().group.urls[0]! })]);
  expect(new Set(synced.map(({ version }) => version)).size).toBe(20);
  for (const client of clients) {
    const tree = await client.tree('sales');
    expect((await all(tree.items())).map(({ path }) => path)).toEqual(days.map((day) => `${day}/rows`));
    expect(await client.checkTree(tree.hash, { asParts: true })).toMatchObject({ complete: true });
  }
});

it('moves little more than a folder of 2 MB', async () => {
  const server = await startCairnServer(['--data', await testDirectory()], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const [client, shelf] = [clientOf(server.url), new NodeShelf()];
  const items = Array.from({ length: 200_000 }, (_, at) => file(`${1000 + (at % 1000)}/part-${at}.parquet`, at % 100));
  const root = await shelf.build(sorted(items));
  for (let content = 0; content < 100; content++) await client.put(`${content}`);
  for (const node of shelf.nodes.values()) await client.put(node);
  await (await client.namedTrees()).set('large', root.digest.hash);
  const movedBy = async (...args: string[]) => {
    const proxy = await startCuttingProxy(server.url);
    onTestFinished(() => proxy.close());
    expect(await runCairn([...args, '--compression', 'never'], { server: proxy.url })).toMatchObject({ code: 0 });
    return proxy.bytesToClient + proxy.bytesToServer;
  };
  const folder = await jobWith(Object.fromEntries(items.slice(0, 200).map((_, at) => [at, noise(at + 1, 10_000)])));
  expect(await movedBy('sync', folder, '--name', 'large', '--into', '1500')).toBeLessThanOrEqual(2_500_000);
  expect(await movedBy('checkout', 'large', await jobWith(), '--path', '1500')).toBeLessThanOrEqual(2_500_000);
});
