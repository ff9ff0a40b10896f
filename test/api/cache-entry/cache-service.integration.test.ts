// Cache entries, as a server and a tier treat them.

import { describe, expect, it, onTestFinished } from 'vitest';
import { digestBlob } from '../../../src/client/client.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { startTeams } from '../../support/access/teams.js';
import { jobWith, restoredKey, saveDeps } from '../../support/build-caches/cache-jobs.js';
import { textBytes } from '../../support/content/text-bytes.js';
import { startTestServer, startTier, startTiers, testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const cache = { bytesMax: 4 * 2 ** 20, keepSeconds: 3600, whenFull: 'evict' } as const;
const failsWith = (code: string, call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code });

describe.each(['a server', 'a tier'])('through %s', (kind) => {
  async function start() {
    const teams = await startTeams(await testDirectory(), { cache });
    onTestFinished(() => teams.close());
    const access = await teams.root.client.access();
    await access.setNamespace({ namespace: 'web/pr/*', fallback: 'web/main' });
    await access.setNamespace({ namespace: 'once', isWriteOnce: true });
    await access.setNamespace({ namespace: 'small', quotaBytes: 500_000 });
    const { url } = kind === 'a tier' ? await startTier({ urls: [teams.url], token: teams.root.token }) : teams;
    return {
      root: teams.root.client,
      client: teams.as(teams.root.token, url).client,
      scoped: async (grants: Record<string, string[]>) => teams.as((await teams.scoped(grants)).token, url).client,
    };
  }

  it('finds the newest whole entry of the first prefix that matches', async () => {
    const { root, client } = await start();
    for (const key of ['ci/a-1', 'ci/a-3', 'ci/a-2', 'ci/b-1', 'ci/a-inner/1']) await saveDeps(client, key);
    expect(await restoredKey(client, 'ci/a-1', 'ci/')).toBe('ci/a-1');
    expect(await restoredKey(client, 'ci/x', 'ci/c', 'ci/a-', 'ci/b-')).toBe('ci/a-2');
    await root.delete([digestBlob(Buffer.from('ci/a-2'))]);
    expect(await restoredKey(client, 'ci/a-2', 'ci/a-')).toBe('ci/a-3');
    await saveDeps(client, 'ci/a-1');
    await client.saveCache('ci/x', ['other'], { cwd: await jobWith({ other: 'another path' }) });
    expect(await restoredKey(client, 'ci/x', 'ci/')).toBe('ci/a-1');
  });

  it('follows grants, fallbacks and the write-once rule', async () => {
    const { root, client, scoped } = await start();
    await saveDeps(await scoped({ 'web/main': ['cache'] }), 'web/main/a-1');
    const { value } = await (await root.retention()).cacheKeys('dir/web/main').next();
    expect(kind === 'a tier' ? value.writer.caller : value.writer).toMatchObject({ account: 'root' });
    const job = await scoped({ 'web/main': ['read'], 'web/pr': ['read', 'cache'] });
    expect(await restoredKey(job, 'web/pr/7/a-1')).toBe('web/main/a-1');
    expect(await restoredKey(job, 'web/pr/7/a-2', 'web/pr/7/a-')).toBe('web/main/a-1');
    await failsWith('permission_denied', saveDeps(job, 'web/main/a-1'));
    const stranger = await scoped({ 'web/pr': ['read'] });
    expect(await restoredKey(stranger, 'web/pr/7/a-1', 'web/pr/7/')).toBeUndefined();
    await failsWith('permission_denied', restoredKey(stranger, 'web/pr/7/a-1', 'web/main/'));
    const cwd = await jobWith({ 'deps/file': 'first' });
    const saver = await scoped({ once: ['cache'] });
    for (const path of ['deps', 'd*']) await saver.saveCache('once/a', [path], { cwd });
    await failsWith('already_exists', saveDeps(client, 'once/a', 'second'));
    await root.delete([digestBlob(Buffer.from('first'))]);
    await saveDeps(client, 'once/a', 'second');
  });

  it('counts stored bytes, and refuses what cannot fit before it evicts anything', async () => {
    const { client } = await start();
    await saveDeps(client, 'ci/old');
    await saveDeps(client, 'small/text', textBytes(random, 600_000));
    await failsWith('no_space', saveDeps(client, 'small/big', random.bytes(600_000)));
    await failsWith('no_space', saveDeps(client, 'ci/big', random.bytes(5_000_000)));
    expect(client.traffic().sentBytes).toBeLessThan(400_000);
    for (const key of ['ci/old', 'small/text']) expect(await restoredKey(client, key)).toBe(key);
    await saveDeps(client, 'small/next', random.bytes(400_000));
    const hits = () => Promise.all(['small/text', 'small/next'].map((key) => restoredKey(client, key)));
    await expect.poll(async () => (await hits()).filter(Boolean)).toHaveLength(1);
  });
});

it('serves exact keys from a tier whose upstream is away', async () => {
  const { tier, cut, expectConnected } = await startTiers();
  const client = tier.client();
  await saveDeps(client, 'ci/a');
  cut();
  await expectConnected(false);
  expect(await restoredKey(client, 'ci/a')).toBe('ci/a');
  expect(await restoredKey(client, 'ci/b', 'ci/')).toBeUndefined();
  await failsWith('unavailable', saveDeps(client, 'ci/b'));
});

it('forgets the order of entries that are gone', async () => {
  const client = (await startTestServer({ cache })).client();
  for (const key of ['old/1', 'old/2']) await saveDeps(client, key);
  await (await client.retention()).clearNamespace('dir/old');
  await saveDeps(client, 'new/1');
  expect(await (await client.metadata()).count(prefixRange(textKey('retain/entries/')))).toBe(1);
});

it('blames the names that fill a cache, in the refusal and in the health report', async () => {
  const server = await startTestServer({ cache });
  const client = server.client();
  const sync = async (name: string, length: number) => {
    const files = Object.fromEntries(Array.from({ length }, (_, i) => [i, random.bytes(200_000)]));
    return client.sync(await jobWith(files), { name, cache: false });
  };
  const health = async () => (await server.request('/api/v1/health')).text();
  await sync('first', 16);
  await expect(sync('second', 8)).rejects.toThrow('names');
  const collected = async () => {
    for await (const _ of (await client.retention()).collect());
    return (await client.usage()).bytes;
  };
  await expect.poll(collected).toBeLessThan(3_300_000);
  expect(await health()).toContain('cache_full_of_names');
  await (await client.namedTrees()).delete('first');
  await collected();
  await expect.poll(health).not.toContain('cache_full');
});
