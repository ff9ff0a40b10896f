// A server that is a full cache: what it evicts, and how it explains a refusal.

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Client, createClient, type Interceptor } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { describe, expect, it } from 'vitest';
import type { Digest } from '../../src/base/digest.js';
import { formatHash, hashHex, toHash } from '../../src/base/digest.js';
import type { CairnClient } from '../../src/client/cairn-client.js';
import { connect } from '../../src/client/connect.js';
import {
  ActionCache,
  ContentAddressableStorage,
  DigestFunction_Value,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { encodeTarget } from '../../src/names/cache-key/target.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { password } from '../support/access/accounts.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { runCairn } from '../support/processes/cairn-process.js';
import type { DrivenServer } from '../support/servers/driven-server.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../support/stores/local-store.js';

const bytesMax = 8 * 2 ** 20;
const blobBytes = 200_000;

class TestCache {
  readonly #random = seededRandom(1);

  constructor(
    readonly url: string,
    public client: CairnClient,
    readonly directory: string,
    readonly runTasks: DrivenServer['runTasks'],
  ) {}

  async store(count: number, size = blobBytes): Promise<Digest[]> {
    const digests: Digest[] = [];
    while (digests.length < count) digests.push((await this.client.put(this.#random.bytes(size))).digest);
    return digests;
  }

  /** Uses a listing, because a lookup would withdraw a blob from an eviction in a bucket. */
  async present(digests: readonly Digest[]): Promise<Digest[]> {
    const listed = new Set<string>();
    for await (const { hash } of this.client.list()) listed.add(formatHash(hash));
    return digests.filter(({ hash }) => listed.has(formatHash(hash)));
  }

  async metric(name: string): Promise<number> {
    const text = await (await fetch(`${this.url}/metrics`)).text();
    return Number(new RegExp(`^cairn_cache_${name} (\\S+)$`, 'm').exec(text)?.[1]);
  }

  async expireLeases(): Promise<void> {
    await this.runTasks(5);
    expect(await this.metric('leased_bytes')).toBe(0);
  }

  async conditions(): Promise<unknown> {
    return ((await (await fetch(`${this.url}/api/v1/health`)).json()) as { data: { conditions: unknown } }).data
      .conditions;
  }

  async cairn(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await runCairn(args, { server: this.url });
    expect(code, stderr).toBe(0);
    return stdout;
  }
}

type Settings = Partial<ServerConfig>;

async function inCache(
  directory: string,
  settings: Settings,
  body: (cache: TestCache) => Promise<void>,
): Promise<void> {
  const { server, url } = await serve(undefined, { data: join(directory, 'data'), ...settings });
  const cache = new TestCache(url, connect(url), directory, server.runTasks);
  try {
    await body(cache);
  } finally {
    cache.client.close();
    await server.close();
  }
}

const withCache = (settings: Settings, body: (cache: TestCache) => Promise<void>) =>
  withDirectory((directory) => inCache(directory, settings, body));

describe.each([
  { name: 'a disk', backend: (): Settings => ({}) },
  {
    name: 'a bucket',
    backend: (): Settings => ({
      bucket: { url: 's3://test', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore() },
    }),
  },
])('on $name', ({ backend }) => {
  it('evicts uploaded values for new ones, and keeps the leased blobs', () =>
    withCache({ ...backend(), gateways: ['http'], cache: { bytesMax, keepSeconds: 3600 } }, async (cache) => {
      const leased = await cache.store(2);
      for (let key = 0; key < 12; key++) {
        const body = seededRandom(100 + key).bytes(1_000_000);
        expect((await fetch(`${cache.url}/cache/ccache/${key}`, { method: 'PUT', body })).status).toBe(200);
      }
      await cache.runTasks();
      expect(await cache.metric('evicted_blobs_total')).toBeGreaterThan(2);
      expect(await cache.present(leased)).toEqual(leased);
    }));

  it('evicts the oldest blobs down to 95.5 %, counts them, and stays healthy, whatever a backup has read', () =>
    withCache({ ...backend(), cache: { bytesMax, keepSeconds: 1 } }, async (cache) => {
      const oldest = await cache.store(12);
      await cache.expireLeases();
      const newer = await cache.store(20);
      await cache.expireLeases();
      await cache.cairn('backup', join(cache.directory, 'backup'));
      expect(await cache.metric('leased_bytes')).toBe(0);
      // One write crosses the marks, so the result does not depend on when eviction starts. 8.7 MB shrink to 7.9 MB.
      await cache.store(1, 2_300_000);
      await cache.runTasks();
      expect(await cache.metric('evicted_blobs_total')).toBe(4);
      expect([(await cache.present(oldest)).length, await cache.present(newer)]).toEqual([8, newer]);
      expect(await cache.metric('evicted_bytes_total')).toBe(4 * blobBytes);
      expect(await cache.metric('evicted_idle_seconds_count')).toBe(4);
      expect(await cache.metric('evicted_idle_seconds_sum')).toBeGreaterThanOrEqual(4 * 4);
      expect(await cache.metric('evicted_early_blobs_total{kind="recent"}')).toBe(0);
      expect(await cache.conditions()).toEqual([]);
    }));

  it('evicts leased blobs with --when-full evict, and counts them', () =>
    withCache({ ...backend(), cache: { bytesMax, keepSeconds: 3600, whenFull: 'evict' } }, async (cache) => {
      const all = await cache.store(60);
      await cache.runTasks();
      expect((await cache.present(all)).length * blobBytes).toBeLessThan(0.965 * bytesMax);
      expect((await cache.metric('evicted_early_blobs_total{kind="leased"}')) + (await cache.present(all)).length).toBe(
        60,
      );
      expect((await cache.present(all)).length * blobBytes).toBeGreaterThan(0.8 * bytesMax);
      expect(await cache.metric('refused_writes_total')).toBe(0);
      expect(await cache.metric('evicted_early_blobs_total{kind="recent"}')).toBeGreaterThan(0);
      expect(await cache.conditions()).toContainEqual(
        expect.objectContaining({
          code: 'cache_evicts_early',
          state: 'degraded',
          message: expect.stringContaining('--when-full evict'),
        }),
      );
    }));

  it('frees the chunks of the blobs that it evicts', () =>
    withCache(
      { ...backend(), cache: { bytesMax, keepSeconds: 1 }, chunking: { kind: 'fastcdc', averageBytes: 2 ** 17 } },
      async (cache) => {
        // A cache cuts only a blob that shares chunks, as this one does with itself.
        const half = seededRandom(2).bytes(1_250_000);
        const chunked = [(await cache.client.put(Buffer.concat([half, half]))).digest];
        await cache.cairn('gc');
        expect((await cache.client.usage()).blobs).toBeGreaterThan(5);
        await cache.expireLeases();
        const newer = await cache.store(36);
        await cache.runTasks();
        expect(await cache.present(chunked)).toEqual([]);
        expect((await cache.client.usage()).blobs - (await cache.present(newer)).length).toBe(0);
        expect((await cache.present(newer)).length).toBeGreaterThanOrEqual(30);
      },
    ));
});

it('reports a bucket that is above its limit without claiming that it refuses blobs', () => {
  const bucket = { url: 's3://test', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore() };
  return withCache({ bucket, cache: { bytesMax, keepSeconds: 3600 } }, async (cache) => {
    await cache.store(1, bytesMax);
    await cache.runTasks();
    expect(await cache.conditions()).toMatchObject([{ code: 'cache_overfull', state: 'degraded' }]);
  });
});

const remoteDigest = ({ hash, size }: Digest) => ({ hash: hashHex(hash), sizeBytes: BigInt(size) });
const action = { digestFunction: DigestFunction_Value.BLAKE3, actionDigest: { hash: '1'.repeat(64), sizeBytes: 1n } };

interface BazelClients {
  readonly blobs: Client<typeof ContentAddressableStorage>;
  readonly results: Client<typeof ActionCache>;
}

async function withBazel(url: string, authorization: string, body: (clients: BazelClients) => Promise<unknown>) {
  const sessionManager = new Http2SessionManager(url);
  const authorize: Interceptor = (next) => (request) => {
    request.header.set('authorization', authorization);
    return next(request);
  };
  const transport = createGrpcTransport({ baseUrl: url, sessionManager, interceptors: [authorize] });
  const clients = {
    blobs: createClient(ContentAddressableStorage, transport),
    results: createClient(ActionCache, transport),
  };
  await body(clients).finally(() => sessionManager.abort());
}

it('lets a reader lease some blobs but not the whole cache, and reports which', () =>
  withDirectory(async (directory) => {
    let old: Digest[] = [];
    await inCache(directory, { cache: { bytesMax, keepSeconds: 1 } }, async (cache) => {
      old = await cache.store(32);
      await cache.expireLeases();
    });
    await inCache(directory, { cache: { bytesMax, keepSeconds: 3600 }, gateways: ['bazel'] }, async (cache) => {
      await (await cache.client.accounts()).addAccount({ name: 'root', password, roles: ['admin'] });
      cache.client.close();
      cache.client = connect(cache.url, { user: 'root', password });
      const { token } = await (await cache.client.accounts()).createToken({ operations: ['read'] });
      await withBazel(cache.url, `Basic ${btoa(`root:${password}`)}`, ({ results }) => {
        const outputFiles = old.map((digest, index) => ({ path: `${index}`, digest: remoteDigest(digest) }));
        return results.updateActionResult({ ...action, actionResult: { outputFiles } });
      });
      const reader = connect(cache.url, { token });
      const retention = await reader.retention();
      const isLeased = async (digests: Digest[]) => {
        const { missing, keptUntil } = await retention.extendLease(digests);
        expect(missing).toEqual([]);
        return keptUntil! > Date.now() + 1_800_000;
      };
      const leased = old.slice(0, 3);
      expect([await isLeased(leased), await isLeased(old), await isLeased(leased)]).toEqual([true, false, true]);
      expect(await reader.missing(old)).toEqual([]);
      await withBazel(cache.url, `Bearer ${token}`, async ({ blobs, results }) => {
        const found = await blobs.findMissingBlobs({ ...action, blobDigests: old.map(remoteDigest) });
        expect(found.missingBlobDigests).toEqual([]);
        expect((await results.getActionResult(action)).outputFiles).toHaveLength(old.length);
      });
      for (const digest of old) await reader.readBatch([digest]);
      reader.close();
      // Another size, because the same seed would repeat the old blobs.
      await cache.store(33, blobBytes + 1);
      expect(await cache.present(leased)).toEqual(leased);
      const headers = { authorization: `Basic ${btoa(`root:${password}`)}` };
      const health = async () => (await fetch(`${cache.url}/api/v1/health`, { headers })).text();
      await cache.runTasks();
      expect(await health()).toMatch(/cache_evicts_early.*used within the last --keep period/);
    });
  }));

it('names a damaged tree that stops eviction, in the refusal and in its health', () =>
  withCache({ cache: { bytesMax, keepSeconds: 1 } }, async (cache) => {
    const source = join(cache.directory, 'source');
    await mkdir(source);
    await writeFile(join(source, 'file'), 'text');
    const [root] = /blake3:[0-9a-f]{64}/.exec(await cache.cairn('sync', source, '--name', 'docs'))!;
    await cache.cairn('rm', '--force', root);
    await expect(cache.store(50)).rejects.toThrow(/eviction is failing: .*docs/);
    const message = expect.stringContaining('docs');
    expect(await cache.conditions()).toContainEqual(
      expect.objectContaining({ code: 'eviction_fails', state: 'failing', message }),
    );
  }));

it('says so if names fill the cache', () =>
  withCache({ cache: { bytesMax, keepSeconds: 1 } }, async (cache) => {
    const [pinned] = await cache.store(1, 7_000_000);
    await cache.cairn('pin', 'add', 'kept', formatHash(pinned!.hash));
    await expect(cache.store(1, 1_500_000)).rejects.toThrow(/6\.7 MiB cannot be evicted/);
    expect(await cache.conditions()).toMatchObject([
      { code: 'cache_full', advice: expect.stringContaining('cairn du') },
    ]);
    expect(await cache.metric('refused_writes_total')).toBe(1);
  }));

it('says so if unclassified blobs fill the cache, until they may be evicted', () =>
  withDirectory(async (directory) => {
    await mkdir(join(directory, 'data'));
    const store = await openStoreIn(join(directory, 'data'));
    const { digest } = await store.write(seededRandom(9).bytes(5_000_000));
    await store.keyRecords.write([{ key: toHash(seededRandom(8).bytes(32)), bytes: encodeTarget(digest) }]);
    await store.close();
    await inCache(directory, { cache: { bytesMax, keepSeconds: 1 } }, async (cache) => {
      await cache.expireLeases();
      await expect(cache.store(1, 4_000_000)).rejects.toThrow(/4\.8 MiB cannot be evicted.*--evict-unclassified/);
      expect(await cache.conditions()).toMatchObject([
        { code: 'cache_full' },
        { code: 'unclassified_blobs', advice: expect.stringContaining('--evict-unclassified') },
      ]);
      expect(await cache.cairn('gc', '--evict-unclassified')).toContain('may now evict');
      expect(await cache.conditions()).toEqual([]);
      await cache.store(1, 4_000_000);
    });
  }));

it('stays full after a restart with a shorter --keep, and advises what helps', () =>
  withDirectory(async (directory) => {
    const restart = (cache: Omit<NonNullable<Settings['cache']>, 'bytesMax'>, body: Parameters<typeof inCache>[2]) =>
      inCache(directory, { cache: { bytesMax, ...cache } }, body);
    await restart({ keepSeconds: 3600 }, async (cache) => void (await cache.store(7, 1_000_000)));
    await restart({ keepSeconds: 1 }, async (cache) => {
      await expect(cache.store(1, 2_000_000)).rejects.toThrow('full of leased blobs');
      const advice = expect.stringMatching(/--when-full evict; a shorter --keep helps only after/);
      expect(await cache.conditions()).toMatchObject([{ code: 'cache_full', advice }]);
    });
    await restart({ keepSeconds: 1, whenFull: 'evict' }, async (cache) => void (await cache.store(1, 2_000_000)));
  }));
