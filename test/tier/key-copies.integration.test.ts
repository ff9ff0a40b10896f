// Which cache keys a tier serves in an outage, after keys were removed upstream while it was connected.

import { randomBytes } from 'node:crypto';
import { afterEach, expect, it, vi } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { tierLimits } from '../../src/base/limits/tier.js';
import { mib } from '../../src/base/units.js';
import { TierClient } from '../../src/client/services/tier-client.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import {
  directoryWithAccounts,
  startTestServer,
  startTier,
  startTiers,
  type TestServer,
} from '../support/servers/tiers.js';

afterEach(() => void vi.restoreAllMocks());

const [poisoned, used, unused] = ['/cache/web/key', '/cache/app/used', '/cache/app/unused'];
const usedValue = randomBytes(1000).toString('hex');

async function startFilled() {
  lowerLimits(tierLimits, { upstreamProbePauseMilliseconds: 20 });
  const tiers = await startTiers({ central: { workers: 0 } });
  const { central, tier } = tiers;
  await central.put(poisoned, 'poison');
  expect(await tier.get(poisoned)).toBe('poison');
  await tier.put(used, usedValue);
  await tier.put(unused, 'unused');
  const cairn = async (...args: string[]) => expect((await runCairn(args, { server: central.url })).code).toBe(0);
  return { ...tiers, cairn, clear: () => cairn('cache', 'clear', 'http/web', '--yes') };
}

const expectUnconfirmed = (tier: TestServer, count: number) =>
  expect.poll(() => tier.metric('cairn_tier_unconfirmed_keys')).toBe(count);
const valuesAt = (tier: TestServer) => Promise.all([poisoned, used, unused].map((key) => tier.get(key)));

/** Resolves when a probe that began after this call has ended. */
async function nextProbe(): Promise<void> {
  const info = vi.spyOn(TierClient.prototype, 'info');
  const before = info.mock.calls.length;
  await expect.poll(() => info.mock.calls.length).toBeGreaterThan(before + 1);
}

it.each(['clear', 'rm', 'DELETE'] as const)(
  'after a %s, serves only the keys that a lookup has confirmed',
  async (how) => {
    const { central, tier, cut, cairn, clear } = await startFilled();
    await {
      clear,
      rm: () => cairn('cache', 'rm', 'http/web', 'key'),
      DELETE: () => central.status(poisoned, { method: 'DELETE' }),
    }[how]();
    await nextProbe();
    const fetched = await tier.metric('cairn_upstream_fetched_bytes_total');
    expect(await tier.get(used)).toBe(usedValue);
    expect(await tier.metric('cairn_upstream_fetched_bytes_total')).toBe(fetched);
    await tier.put('/cache/app/new', 'new');
    cut();
    expect([...(await valuesAt(tier)), await tier.get('/cache/app/new')]).toEqual([404, usedValue, 404, 'new']);
    await expectUnconfirmed(tier, 2);
    expect((await runCairn(['status'], { server: tier.url })).stdout).toContain('2 keys await confirmation');
  },
);

it('counts a removal that finds no key, since the upstream may have evicted it', async () => {
  const { central, tier } = await startFilled();
  expect(await central.status('/cache/web/evicted', { method: 'DELETE' })).toBe(404);
  await expectUnconfirmed(tier, 3);
});

it('remembers what awaits confirmation when it restarts in an outage', async () => {
  const { tier, upstream, cut, clear } = await startFilled();
  await clear();
  await nextProbe();
  await tier.get(used);
  cut();
  await tier.server.close();
  expect(await valuesAt(await startTier(upstream, { data: tier.data }))).toEqual([404, usedValue, 404]);
});

it('passes a removal on to the tiers in front of it', async () => {
  const { tier: office, clear } = await startFilled();
  const laptop = await startTier({ urls: [office.url] });
  expect(await laptop.get(poisoned)).toBe('poison');
  await clear();
  await expectUnconfirmed(laptop, 1);
  await office.server.close();
  expect(await laptop.get(poisoned)).toBe(404);
});

it('takes no confirmation from a response that is older than the removal', async () => {
  const { tier, cut, clear } = await startFilled();
  const { readValue } = TierClient.prototype;
  vi.spyOn(TierClient.prototype, 'readValue').mockImplementationOnce(async function* (this: TierClient, ...call) {
    const messages = await Array.fromAsync(readValue.apply(this, call));
    await clear();
    await nextProbe();
    yield* messages;
  });
  expect(await tier.get(poisoned)).toBe('poison');
  cut();
  expect(await tier.get(poisoned)).toBe(404);
});

it('serves no unconfirmed key while the upstream cannot decide, nor tell its last removal', async () => {
  const { tier, clear } = await startFilled();
  await clear();
  await nextProbe();
  await tier.get(used);
  vi.restoreAllMocks();
  const { info } = TierClient.prototype;
  vi.spyOn(TierClient.prototype, 'info').mockImplementation(async function (this: TierClient) {
    return { ...(await info.call(this)), keysRemovedAt: undefined };
  });
  await nextProbe();
  const noQuorum = () => {
    throw new CairnError('unavailable', 'no quorum');
  };
  vi.spyOn(TierClient.prototype, 'readValue').mockImplementation(noQuorum);
  vi.spyOn(TierClient.prototype, 'readKeys').mockImplementation(noQuorum);
  expect(await valuesAt(tier)).toEqual([503, usedValue, 503]);
});

it('keeps serving its keys after an overwrite and a restart of the upstream', async () => {
  const { central, tier, cut, clear } = await startFilled();
  await clear();
  await nextProbe();
  await valuesAt(tier);
  await central.put(unused, 'overwritten');
  await central.server.close();
  const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: central.port }];
  await startTestServer({ data: central.data, listen, gateways: ['http'], workers: 0 });
  await expect.poll(() => tier.get(unused)).toBe('overwritten');
  await nextProbe();
  cut();
  expect(await valuesAt(tier)).toEqual([404, usedValue, 'overwritten']);
});

it('keeps serving its keys after the upstream has evicted others, also for a quota', async () => {
  lowerLimits(tierLimits, { upstreamProbePauseMilliseconds: 20 });
  const { data, root, office } = await directoryWithAccounts();
  const cache = { bytesMax: 2 * mib, keepSeconds: 0, whenFull: 'evict' as const };
  const { central, tier, cut } = await startTiers({ central: { data, cache, workers: 0 }, token: office });
  await tier.put(used, usedValue, root);
  for (const key of ['/cache/big/evicted', '/cache/big/next']) await central.put(key, randomBytes(1_200_000), root);
  await (await central.client(root).access()).setNamespace({ namespace: 'web', quotaBytes: 1000 });
  await central.put('/cache/web/above', randomBytes(2000), root);
  await central.runTasks();
  expect([await central.get('/cache/big/evicted', root), await central.get('/cache/web/above', root)]).toEqual([
    404, 404,
  ]);
  await nextProbe();
  await expect.poll(() => tier.get('/cache/web/above', root)).toBe(404);
  cut();
  expect(await tier.get(used, root)).toBe(usedValue);
});
