// A tier learns of a removal through any node of its upstream.

import { expect, it, onTestFinished } from 'vitest';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { startTier, testDirectory } from '../support/servers/tiers.js';

it('serves no key in an outage that was cleared through another node', async () => {
  const cluster = await RaftProcesses.start(await testDirectory(), 3, { flags: ['--cache', '1GiB', '--workers', '1'] });
  onTestFinished(async () => void (await cluster.stop()));
  const link = await startCuttingProxy(cluster.urls[0]!);
  onTestFinished(() => link.close());
  const tier = await startTier({ urls: [link.url] });
  const [poisoned, used] = ['/cache/web/key', '/cache/app/key'];
  await tier.put(poisoned, 'poison');
  await tier.put(used, 'used');
  expect((await runCairn(['cache', 'clear', 'http/web', '--yes'], { server: cluster.urls[1]! })).code).toBe(0);
  await expect.poll(() => tier.metric('cairn_tier_unconfirmed_keys')).toBe(2);
  expect(await tier.get(used)).toBe('used');
  link.refuses = true;
  link.cutAll();
  expect([await tier.get(poisoned), await tier.get(used)]).toEqual([404, 'used']);
});
