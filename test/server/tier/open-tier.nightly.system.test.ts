// A tier in front of an upstream, as its clients see it.

import { createHash, randomBytes } from 'node:crypto';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Digest, hashHex } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { ForwardingStore } from '../../../src/base/store/forwarding-store.js';
import { connect } from '../../../src/client/connect.js';
import { TierClient } from '../../../src/client/services/tier-client.js';
import { DurableLeaseStore } from '../../../src/store/eviction/durable-lease-store.js';
import { LeasingStore } from '../../../src/store/eviction/leasing-store.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { useAuthority } from '../../support/network/certificates.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { freePorts } from '../../support/network/free-ports.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import {
  directoryWithAccounts,
  startTestServer,
  startTier,
  startTiers,
  type TestServer,
  testDirectory,
} from '../../support/servers/tiers.js';

const key = '/cache/team/key';
const casPath = (bytes: string | Uint8Array) => `/cache/team/cas/${createHash('sha256').update(bytes).digest('hex')}`;
const text = (size: number) => randomBytes(size / 2).toString('hex');

describe('while the upstream is reachable', () => {
  it('writes through and reads through, on every HTTP gateway', async () => {
    const { central, tier } = await startTiers();
    for (const size of [10, 300_000]) {
      for (const [name, from, to] of [['up', tier, central] as const, ['down', central, tier] as const]) {
        const [value, id] = [text(size), `${name}${size}`];
        for (const path of [`${key}/${id}`, `/v8/artifacts/${id}?slug=web`, `/nx/web/v1/cache/${id}`]) {
          await from.put(path, value);
          expect((await to.get(path)) === value, path).toBe(true);
        }
        const blob = text(size);
        await from.put(casPath(blob), blob);
        expect((await to.get(casPath(blob))) === blob).toBe(true);
      }
    }
  });

  it('stands in front of a server that is backed by a bucket', async () => {
    const bucket = { url: 's3://bucket', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore() };
    const { central, tier } = await startTiers({ central: { bucket } });
    const value = text(300_000);
    await tier.put(casPath(value), value);
    await central.put(key, value);
    expect([(await central.get(casPath(value))) === value, (await tier.get(key)) === value]).toEqual([true, true]);
  });

  it('keeps the attributes of a key', async () => {
    const { central, tier } = await startTiers();
    const path = '/v8/artifacts/abc?slug=web';
    await tier.status(path, { method: 'PUT', body: 'value', headers: { 'x-artifact-tag': 'signed' } });
    for (const server of [central, tier])
      expect((await server.request(path)).headers.get('x-artifact-tag')).toBe('signed');
  });

  it('fetches a blob once for many readers, and reports its hit rate', async () => {
    const { central, tier, link } = await startTiers();
    const value = randomBytes(2_000_000);
    await central.put(casPath(value), value);
    const read = async () => Buffer.from(await (await tier.request(casPath(value))).arrayBuffer()).equals(value);
    expect(await Promise.all(Array.from({ length: 12 }, read))).not.toContain(false);
    expect(await read()).toBe(true);
    expect(link.bytesToClient).toBeLessThan(1.5 * value.length);
    expect(await tier.metric('cairn_upstream_fetched_bytes_total')).toBe(value.length);
    const hits = await tier.metric('cairn_tier_reads_total{outcome="hit"}');
    expect([hits > 0, hits + (await tier.metric('cairn_tier_reads_total{outcome="miss"}'))]).toEqual([true, 13]);
    const { code, stdout } = await runCairn(['status'], { server: tier.url });
    expect([code, stdout]).toEqual([0, expect.stringMatching(/upstream is connected; \d+ % of 13 reads were local/)]);
  });

  it('serves no key that was overwritten or deleted upstream, also not in a later outage', async () => {
    // A probe that reported the removal would withhold both keys, whatever the lookups have taught the tier.
    const { info } = TierClient.prototype;
    const probe = vi.spyOn(TierClient.prototype, 'info').mockImplementation(async function (this: TierClient) {
      return { ...(await info.call(this)), keysRemovedAt: undefined };
    });
    onTestFinished(() => probe.mockRestore());
    const { central, tier, cut } = await startTiers();
    for (const path of [key, `${key}2`]) await tier.put(path, 'old');
    await central.put(key, 'new');
    await central.status(`${key}2`, { method: 'DELETE' });
    const values = async () => [await tier.get(key), await tier.get(`${key}2`)];
    expect(await values()).toEqual(['new', 404]);
    cut();
    expect(await values()).toEqual(['new', 404]);
  });

  it('serves no key of a namespace that was cleared upstream, and leaves clearing to the upstream', async () => {
    const { central, tier } = await startTiers();
    await tier.put(key, 'poison');
    const clearAt = ({ url }: TestServer) => runCairn(['cache', 'clear', 'http/team', '--yes'], { server: url });
    expect(await clearAt(tier)).toMatchObject({ code: 1, stderr: expect.stringContaining('is a tier') });
    expect(await tier.get(key)).toBe('poison');
    expect(await clearAt(central)).toMatchObject({ code: 0 });
    expect(await tier.get(key)).toBe(404);
  });

  it('deletes keys and blobs upstream', async () => {
    const { central, tier } = await startTiers();
    await tier.put(key, 'value');
    expect(await tier.status(key, { method: 'DELETE' })).toBe(204);
    const { digest } = await tier.client().put('blob');
    expect(await tier.client().delete([digest])).toEqual([true]);
    for (const server of [central, tier]) {
      expect([await server.get(key), await server.get(`/blobs/${hashHex(digest.hash)}`)]).toEqual([404, 404]);
    }
  });

  it("reports the upstream's presence and leases, whatever it has a copy of", async () => {
    const { central, tier } = await startTiers({ central: { cache: { bytesMax: 2 ** 30, keepSeconds: 7200 } } });
    const response = await tier.request('/blobs', { method: 'POST', body: 'blob' });
    expect(
      Date.parse(response.headers.get('cairn-kept-until')!) - Date.parse(response.headers.get('date')!),
    ).toBeGreaterThan(3_600_000);
    const [{ digest }, { digest: other }] = [await tier.client().put('blob'), await central.client().put('other')];
    await central.client().delete([digest]);
    expect(await tier.client().missing([digest, other])).toEqual([digest]);
    expect(await tier.get(`/blobs/${hashHex(digest.hash)}`)).toBe(404);
  });

  it('acknowledges no write that the upstream refuses', async () => {
    const { tier } = await startTiers({ central: { cache: { bytesMax: 2 ** 20, keepSeconds: 60 } } });
    expect(await tier.status(key, { method: 'PUT', body: randomBytes(2 ** 21) })).toBe(413);
    expect(await tier.get(key)).toBe(404);
  });

  it('stays within its size limit, and evicts nothing upstream', async () => {
    const bytesMax = 4 * 2 ** 20;
    const { central, tier } = await startTiers({ tier: { cache: { bytesMax, keepSeconds: 1, whenFull: 'evict' } } });
    // The tier compresses these to about half, so it holds at most 16 of the small ones, and never the large one.
    const values = [...Array.from({ length: 24 }, () => text(500_000)), text(2 * bytesMax)];
    for (const [index, value] of values.entries()) await tier.put(`${key}${index}`, value);
    for (const server of [tier, central]) {
      for (const [index, value] of values.entries()) expect((await server.get(`${key}${index}`)) === value).toBe(true);
    }
    // New blobs displace old ones.
    const fetchedBy = async () => {
      const before = await tier.metric('cairn_upstream_fetched_bytes_total');
      await tier.get(`${key}0`);
      return (await tier.metric('cairn_upstream_fetched_bytes_total')) - before;
    };
    await expect.poll(fetchedBy).toBe(0);
    const bytesOnDisk = async () => {
      const files = await readdir(tier.data, { recursive: true });
      const sizes = files
        .filter((name) => /\/(large|temp)\//.test(name))
        .map((name) => stat(join(tier.data, name)).catch(() => undefined));
      return (await Promise.all(sizes)).reduce((sum, file) => sum + (file?.isFile() ? file.size : 0), 0);
    };
    // A copy in progress takes extra space.
    await expect.poll(bytesOnDisk).toSatisfy((bytes: number) => bytes > 0 && bytes <= bytesMax);
  });

  it('reports an upstream that is full', async () => {
    const { tier } = await startTiers({ central: { cache: { bytesMax: 2 ** 21, keepSeconds: 3600 } } });
    const upload = (body = randomBytes(500_000)) => tier.status(casPath(body), { method: 'PUT', body });
    await expect.poll(() => upload()).toBe(413);
    await expect.poll(() => tier.get('/api/v1/health')).toContain('upstream_full');
    const { code, stdout } = await runCairn(['status'], { server: tier.url });
    expect([code, stdout]).toEqual([1, expect.stringContaining('the upstream refuses new blobs: the cache is full')]);
    expect(await tier.status('/healthz')).toBe(200);
  });

  it('keeps the newest copies of a burst, and stays healthy', async () => {
    const { tier, cut } = await startTiers({
      tier: { cache: { bytesMax: 2 ** 25, keepSeconds: 1, whenFull: 'evict' } },
    });
    const paths = Array.from({ length: 8 }, (_, index) => `${key}${index}`);
    for (const path of paths) {
      // The LRU order has a resolution of one second.
      if (path === paths[4]) await setTimeout(1500);
      await tier.put(path, randomBytes(7_000_000));
    }
    expect((await runCairn(['status'], { server: tier.url })).stdout).toContain('all is well');
    cut();
    await expect.poll(() => tier.metric('cairn_upstream_connected')).toBe(0);
    expect(await Promise.all(paths.map((path) => tier.status(path)))).toEqual([404, 404, 404, 404, 200, 200, 200, 200]);
  });

  it('refuses by name what needs the metadata of the upstream', async () => {
    const { tier } = await startTiers();
    for (const [method, path, feature] of [
      ['GET', '/api/v1/files', 'files'],
      ['GET', '/files/a', 'files'],
      ['POST', '/api/v1/uploads', 'files'],
      ['GET', '/trees/docs/a', 'named trees'],
      ['GET', '/streams/log', 'live streams'],
      ['POST', '/lfs/repo/objects/batch', 'git-lfs'],
    ] as const) {
      const response = await tier.request(path, { method });
      expect([response.status, await response.text()]).toEqual([
        501,
        expect.stringContaining(`does not serve ${feature}`),
      ]);
    }
    const refusal = { code: 'unimplemented', message: expect.stringContaining('is a tier') };
    await expect((await tier.client().namedTrees()).find('docs')).rejects.toMatchObject(refusal);
    await expect((await tier.client().accounts()).addAccount({ name: 'a', roles: ['admin'] })).rejects.toMatchObject(
      refusal,
    );
  });

  it('works as the upstream of another tier', async () => {
    const { central, tier, cut } = await startTiers();
    const laptop = await startTier({ urls: [tier.url] });
    await laptop.put(casPath('blob'), 'blob');
    await laptop.put(key, 'value');
    expect([await central.get(casPath('blob')), await central.get(key)]).toEqual(['blob', 'value']);
    cut();
    await expect.poll(() => laptop.status(casPath('blob'), { method: 'PUT', body: 'blob' })).toBe(503);
    expect(await laptop.get(key)).toBe('value');
  });
});

describe('while the upstream has no quorum', () => {
  /** Makes a cache respond as a cluster does: a `stat` with an intent finds nothing, and one without may fail. */
  function loseQuorum(hasReplica: boolean): void {
    const spy = vi.spyOn(DurableLeaseStore.prototype, 'stat');
    spy.mockImplementation(async function (this: DurableLeaseStore, hashes, options) {
      if (options?.intent !== undefined) return hashes.map(() => undefined);
      if (!hasReplica && hashes.length > 0) throw new CairnError('unavailable', 'no response from n2, n3');
      return ForwardingStore.prototype.stat.call(this, hashes, options);
    });
    if (!hasReplica)
      vi.spyOn(LeasingStore.prototype, 'open').mockImplementation(function (this: LeasingStore, hash, options) {
        const isUpstream = this.store instanceof DurableLeaseStore;
        return isUpstream
          ? Promise.reject(new CairnError('unavailable', 'no response'))
          : this.store.open(hash, options);
      });
    onTestFinished(() => void vi.restoreAllMocks());
  }

  it.each([true, false])('serves and keeps its copies (a replica responds: %s)', async (hasReplica) => {
    const { central, tier, upstream, cut } = await startTiers({
      // The spies do not reach a worker.
      central: { cache: { bytesMax: 2 ** 30, keepSeconds: 60 }, workers: 0 },
    });
    await tier.put(key, 'value');
    await tier.put(casPath('blob'), 'blob');
    const { digest } = await tier.client().put('plain');
    await central.put(`${key}2`, 'never read');
    // A restarted tier remembers no recent response.
    await tier.server.close();
    const again = await startTier(upstream, { data: tier.data });
    loseQuorum(hasReplica);
    expect(await again.client().stat([digest.hash], { asParts: true })).toEqual([undefined]);
    const paths = [key, casPath('blob'), `/blobs/${hashHex(digest.hash)}`, `${key}2`];
    const reads = () => Promise.all(paths.map((path) => again.get(path)));
    expect(await reads()).toEqual(['value', 'blob', 'plain', hasReplica ? 'never read' : 503]);
    cut();
    expect(await reads()).toEqual(['value', 'blob', 'plain', hasReplica ? 'never read' : 404]);
  });
});

describe('while the upstream is away', () => {
  it.each(['cut', 'freeze'] as const)(
    'serves its copies, misses and refuses writes, and recovers (%s)',
    async (outage) => {
      const tiers = await startTiers();
      const { central, tier } = tiers;
      await central.put(key, 'read before');
      await central.put(casPath('blob'), 'blob');
      await central.put(`${key}2`, 'never read');
      const { digest } = await tier.client().put('written before');
      const reads = () =>
        Promise.all([key, casPath('blob'), `/blobs/${hashHex(digest.hash)}`, `${key}2`].map((path) => tier.get(path)));
      expect([await tier.get(key), await tier.get(casPath('blob'))]).toEqual(['read before', 'blob']);
      tiers[outage]();
      // These requests are in flight when the tier notices the outage.
      const writes = [casPath('blob'), `${key}3`].map((path) => tier.status(path, { method: 'PUT', body: 'blob' }));
      expect(await reads()).toEqual(['read before', 'blob', 'written before', 404]);
      expect(await Promise.all(writes)).toEqual([503, 503]);
      expect(await tier.status(key, { method: 'PUT', body: 'x', headers: { 'user-agent': 'Gradle/9.0' } })).toBe(200);
      await expect(tier.client().missing([digest])).rejects.toMatchObject({ code: 'unavailable' });
      expect(await tier.status('/healthz')).toBe(200);
      const { code, stdout } = await runCairn(['status'], { server: tier.url });
      expect([code, stdout]).toEqual([1, expect.stringMatching(/failing +upstream: the upstream is away/)]);

      tiers.restore();
      await tiers.expectConnected(true);
      // The refused write was not queued.
      expect([await tier.get(`${key}2`), await tier.get(key)]).toEqual(['never read', 'read before']);
      await tier.put(`${key}3`, 'value');
    },
  );

  it.each([1, 2])('reports a blob without a copy as unavailable, and a key as a miss (tiers: %i)', async (depth) => {
    const { central, tier: first, cut } = await startTiers();
    const tier = depth === 1 ? first : await startTier({ urls: [first.url] });
    const { digest } = await central.client().put('unread');
    const copied = (await tier.client().put('copied')).digest;
    await central.put(casPath('leased'), 'leased');
    await central.put(key, 'value');
    for (const path of [key, casPath('leased')]) expect(await tier.status(path, { method: 'HEAD' })).toBe(200);
    cut();
    const unknown = [casPath('leased'), casPath('never seen'), `/blobs/${hashHex(digest.hash)}`];
    const paths = [...unknown, key, `${key}2`, `/cache/team/cas/${hashHex(copied.hash)}`, casPath('')];
    for (const method of ['GET', 'HEAD']) {
      const statuses = await Promise.all(paths.map((path) => tier.status(path, { method })));
      expect(statuses).toEqual([503, 503, 503, 404, 404, 200, 200]);
    }
    const client = connect(tier.url, { retryCount: 0 });
    onTestFinished(() => client.close());
    for (const read of [() => client.bytes(digest), () => client.readBatch([digest])]) {
      await expect(read()).rejects.toMatchObject({ code: 'unavailable', reason: 'upstream_away' });
    }
    const body = JSON.stringify({ digests: [{ hash: casPath('leased').slice(-64), sizeBytes: 6 }] });
    const batchRead = '/build.bazel.remote.execution.v2.ContentAddressableStorage/BatchReadBlobs';
    expect(
      await tier.status(batchRead, { method: 'POST', body, headers: { 'content-type': 'application/json' } }),
    ).toBe(503);
  });

  it('interrupts its response when the upstream falls silent during a fetch, and keeps nothing of it', async () => {
    const { central, tier, link, restore, expectConnected } = await startTiers();
    const value = text(3_000_000);
    await central.put(key, value);
    link.bytesUntilStall = 300_000;
    await expect(tier.get(key)).rejects.toThrow();
    expect(await tier.get(key)).toBe(404);
    restore();
    await expectConnected(true);
    expect((await tier.get(key)) === value).toBe(true);
  });

  it('follows an upstream that returns empty, and fills it again', async () => {
    const [port] = await freePorts(1);
    const settings = { gateways: ['http'], listen: [{ protocol: 'all', host: '127.0.0.1', port: port! }] } as const;
    const lost = await startTestServer(settings);
    const tier = await startTier({ urls: [lost.url] });
    const value = text(100_000);
    await tier.put(key, 'value');
    await tier.put(casPath(value), value);
    await lost.server.close();
    const central = await startTestServer(settings);
    await expect.poll(() => tier.get(key)).toBe(404);
    expect(await tier.status(casPath(value), { method: 'HEAD' })).toBe(404);
    await tier.put(casPath(value), value);
    expect((await central.get(casPath(value))) === value).toBe(true);
  });

  it('does not fail over to another deployment', async () => {
    const [central, other] = [
      await startTestServer({ gateways: ['http'] }),
      await startTestServer({ gateways: ['http'] }),
    ];
    const tier = await startTier({ urls: [central.url, other.url] });
    await other.put(key, 'unrelated');
    await tier.put(key, 'value');
    await central.server.close();
    await expect.poll(() => tier.get('/api/v1/health')).toContain(`${other.url} belongs to another deployment`);
    expect(await tier.get(key)).toBe('value');
  });

  it('fails over to another address', async () => {
    const central = await startTestServer({ gateways: ['http'] });
    const first = await startCuttingProxy(central.url);
    const tier = await startTier({ urls: [first.url, central.url] });
    await first.close();
    await tier.put(key, 'value');
    expect(await central.get(key)).toBe('value');
  });
});

describe('with accounts', () => {
  async function startWithAccounts() {
    const accounts = await directoryWithAccounts();
    const tiers = await startTiers({ central: { data: accounts.data }, token: accounts.office });
    await tiers.tier.put(key, 'value', accounts.writer);
    return { ...tiers, ...accounts, admin: await tiers.central.client(accounts.root).accounts() };
  }

  it("applies the upstream's permissions, also to local copies", async () => {
    const { tier, reader, admin } = await startWithAccounts();
    expect([await tier.get(key), await tier.get(key, 'wrong'), await tier.get(key, reader)]).toEqual([
      401,
      401,
      'value',
    ]);
    expect(await tier.status(key, { method: 'PUT', body: 'poison', token: reader })).toBe(403);
    const { token } = await admin.createToken({ account: 'ci', operations: ['read', 'write'] });
    expect(await tier.status(key, { method: 'DELETE', token })).toBe(403);
    await admin.addAccount({ name: 'ann', roles: ['reader'], password: 'correct horse' });
    const withPassword = (password: string) =>
      tier.status(key, { headers: { authorization: `Basic ${btoa(`ann:${password}`)}` } });
    expect([await withPassword('correct horse'), await withPassword('wrong horse')]).toEqual([200, 401]);
  });

  it('follows a revocation, and keeps it in an outage and over a restart', async () => {
    const { central, tier, upstream, reader, writer, root, admin, cut, expectConnected } = await startWithAccounts();
    const [used, idle] = [await admin.createToken({ account: 'ci' }), await admin.createToken({ account: 'ci' })];
    for (const token of [used.token, idle.token, reader]) expect(await tier.get(key, token)).toBe('value');
    await admin.revokeToken('ci', idle.id);
    await admin.revokeToken('ci', used.id);
    const versionAt = async (server: TestServer) => (await server.tierClient(writer).info()).credentialsVersion;
    await expect.poll(async () => (await versionAt(tier)) === (await versionAt(central))).toBe(true);
    expect(await tier.get(key, used.token)).toBe(401);
    for (const token of [reader, writer]) expect(await tier.get(key, token)).toBe('value');
    cut();
    await expectConnected(false, reader);
    // The tier has never seen the token of root.
    const callers = [reader, used.token, idle.token, root, ''];
    expect(await Promise.all(callers.map((token) => tier.get(key, token)))).toEqual(['value', 404, 404, 404, 401]);

    await tier.server.close();
    expect(await readFile(join(tier.data, 'copies-of-upstream/upstream.json'), 'utf8')).not.toContain(reader);
    const again = await startTier(upstream, { data: tier.data });
    expect(await Promise.all(callers.map((token) => again.get(key, token)))).toEqual(['value', 404, 404, 404, 401]);
  });

  it("leases for a reader only within the upstream's budget for readers", async () => {
    const { data, office, reader, writer } = await directoryWithAccounts();
    const { tier } = await startTiers({
      central: { data, cache: { bytesMax: 2 ** 23, keepSeconds: 1 } },
      token: office,
    });
    const digests: Digest[] = [];
    for (let count = 0; count < 6; count++) digests.push((await tier.client(writer).put(randomBytes(2 ** 20))).digest);
    const unleasedFor = async (token: string) =>
      (await tier.client(token).stat(digests, { withoutParts: true })).map((stat) => stat!.isUnleased);
    // Extending the writer's leases costs the reader nothing until the lease clock has advanced.
    await expect.poll(() => unleasedFor(reader)).toContain(true);
    expect(await unleasedFor(writer)).not.toContain(true);
  });

  it('passes on no more than its own token allows', async () => {
    const { central, reader, writer } = await startWithAccounts();
    const tier = await startTier({ urls: [central.url], token: reader });
    expect(await tier.get(key, writer)).toBe('value');
    const response = await tier.request(key, { method: 'PUT', body: 'x', token: writer });
    expect([response.status, await response.text()]).toEqual([403, expect.stringContaining('token of this tier')]);
    const { stdout } = await runCairn(['status'], { server: tier.url, env: { CAIRN_TOKEN: writer } });
    expect(stdout).toContain('the tier is read-only');
  });

  it('serves nothing once its own token is revoked, until the token file has a new one', async () => {
    const { central, reader, admin } = await startWithAccounts();
    const tokenFile = join(await testDirectory(), 'token');
    const { id, token } = await admin.createToken({ account: 'office' });
    await writeFile(tokenFile, `${token}\n`);
    const tier = await startTier({ urls: [central.url], tokenFile });
    expect(await tier.get(key, reader)).toBe('value');
    await admin.revokeToken('office', id);
    expect(await tier.get(key, reader)).toBeTypeOf('number');
    await expect
      .poll(async () => (await tier.request('/healthz')).json())
      .toEqual({
        status: 'unavailable',
        reason: 'upstream_unusable',
      });
    const { stdout } = await runCairn(['status'], { server: tier.url, env: { CAIRN_TOKEN: reader } });
    expect(stdout).toMatch(/failing +upstream: .*the upstream refused this tier's token/);
    expect(await tier.get(key, reader)).toBe(503);
    await writeFile(tokenFile, (await admin.createToken({ account: 'office' })).token);
    await expect.poll(() => tier.get(key, reader)).toBe('value');
  });

  it('stops serving anyone when an open upstream gets its first account', async () => {
    const { central, tier } = await startTiers();
    const { digest } = await tier.client().put('blob');
    await (await central.client().accounts()).addAccount({ name: 'root', roles: ['admin'], password: 'correct horse' });
    await expect.poll(() => tier.get(`/blobs/${hashHex(digest.hash)}`)).toBe(503);
  });
});

describe('with TLS', () => {
  const authority = useAuthority();

  it('verifies the upstream', async () => {
    const { url } = await startTestServer({ gateways: ['http'], tls: { ...authority.server, clientCa: undefined } });
    await expect(startTier({ urls: [url] })).rejects.toThrow('--upstream-ca');
    const tier = await startTier({ urls: [url], caFile: authority.ca });
    await tier.put(key, 'value');
  });
});
