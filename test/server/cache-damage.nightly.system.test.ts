// In a cache, a damaged blob is a miss in every protocol, and its space is freed unless a name references it.

import { hash, randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { Code } from '@connectrpc/connect';
import { describe, expect, it, onTestFinished } from 'vitest';
import { gatewayNames } from '../../src/api/gateway/gateway-deps.js';
import { formatHash } from '../../src/base/digest.js';
import { ContentAddressableStorage } from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../src/gen/google/bytestream/bytestream_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { remoteDigest } from '../support/access/floods.js';
import { TeamCaller } from '../support/access/teams.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { blobFileOf, flipByte, flipInLog } from '../support/disk/damage-blobs.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { startTestServer, startTier, testDirectory } from '../support/servers/tiers.js';

const cache = { bytesMax: 2 ** 26, keepSeconds: 3600, whenFull: 'evict' } as const;

async function start(settings: Partial<ServerConfig> = {}) {
  const server = await startTestServer({ cache, gateways: gatewayNames, workers: 0, ...settings });
  const caller = new TeamCaller(server.url, undefined);
  onTestFinished(() => caller.close());
  const usage = async () => JSON.parse(String(await server.get('/status'))) as { NumFiles: number; CurrSize: number };
  return { ...server, caller, usage, fileOf: async (bytes: Uint8Array) => (await blobFileOf(server.data, bytes))! };
}

type Started = Awaited<ReturnType<typeof start>>;

const harms = [
  { harm: 'a deleted file', size: 300_000, apply: async (at: Started, bytes: Buffer) => rm(await at.fileOf(bytes)) },
  {
    harm: 'a damaged file',
    size: 900_000,
    apply: async (at: Started, bytes: Buffer) => flipByte(await at.fileOf(bytes), 9),
  },
  { harm: 'a damaged record', size: 5000, apply: (at: Started, bytes: Buffer) => flipInLog(at.data, bytes) },
];
const casPath = (bytes: Uint8Array) => `/cas/${hash('sha256', bytes)}`;

describe.each(harms)('$harm', ({ size, apply }) => {
  it('is a miss over HTTP, is deleted, and can be stored again', async () => {
    const server = await start();
    const paths = [() => '/cache/gradle/key', () => `/v8/artifacts/${'a'.repeat(16)}?slug=web`, casPath];
    const values = paths.map((pathOf) => ({ pathOf, bytes: randomBytes(size) }));
    for (const { pathOf, bytes } of values) await server.put(pathOf(bytes), bytes);
    for (const { pathOf, bytes } of values) {
      await apply(server, bytes);
      expect([await server.status(pathOf(bytes)), await server.status(pathOf(bytes))]).toEqual([404, 404]);
    }
    await expect.poll(server.usage).toMatchObject({ NumFiles: 0 });
    expect(await server.get('/api/v1/health')).not.toContain('damaged_blobs');
    for (const { pathOf, bytes } of values) {
      await server.put(pathOf(bytes), bytes);
      expect(Buffer.from(await (await server.request(pathOf(bytes))).arrayBuffer())).toEqual(bytes);
    }
  });

  it.each([{ workers: 1 }, { fastPath: false }])('is NOT_FOUND over gRPC, with %o', async (settings) => {
    const server = await start(settings);
    const damaged = async () => {
      const bytes = randomBytes(size);
      await server.put(casPath(bytes), bytes);
      await apply(server, bytes);
      return remoteDigest(bytes);
    };
    for (const kind of ['blobs', 'compressed-blobs/zstd']) {
      const resourceName = `${kind}/${(await damaged()).hash}/${size}`;
      const read = async () => {
        for await (const _ of server.caller.rpc(ByteStream).read({ resourceName }));
      };
      await expect(read()).rejects.toMatchObject({ code: Code.NotFound });
    }
    const storage = server.caller.rpc(ContentAddressableStorage);
    const { responses } = await storage.batchReadBlobs({ digests: [await damaged()] });
    expect(responses).toMatchObject([{ status: { code: Code.NotFound } }]);
    const blobDigest = { hash: 'a'.repeat(64), sizeBytes: BigInt(size) };
    const splicing = storage.spliceBlob({ blobDigest, chunkDigests: [await damaged()] });
    await expect(splicing).rejects.toMatchObject({ code: Code.NotFound });
  });
});

it('keeps a damaged blob that a name references, although its key misses', async () => {
  const server = await start();
  const [named, unnamed] = [randomBytes(3_000_000), randomBytes(300_000)];
  await server.put(`/lfs/art/objects/${hash('sha256', named)}`, named);
  await server.put('/cache/ccache/named', named);
  await server.put('/cache/ccache/unnamed', unnamed);
  await flipByte(await server.fileOf(named), named.length - 1);
  // The first download finds the damage only after its headers are sent.
  await expect(server.status('/cache/ccache/named')).rejects.toThrow();
  expect(await server.status('/cache/ccache/named')).toBe(404);
  await rm(await server.fileOf(unnamed));
  await server.status('/cache/ccache/unnamed');
  await expect.poll(server.usage).toMatchObject({ NumFiles: 1 });
  const intact = await server.request(`/blobs/${formatHash(digestBlob(named).hash)}`, {
    headers: { range: 'bytes=0-99' },
  });
  expect(Buffer.from(await intact.arrayBuffer())).toEqual(named.subarray(0, 100));
});

it('finds the other deleted files after one', async () => {
  const server = await start();
  const values = Array.from({ length: 5 }, () => randomBytes(300_000));
  for (const bytes of values) await server.put(casPath(bytes), bytes);
  for (const bytes of values) await rm(await server.fileOf(bytes));
  expect(await server.status(casPath(values[0]!))).toBe(404);
  await expect.poll(server.usage).toMatchObject({ NumFiles: 0 });
});

it.each([
  { name: 'an unnamed blob of a cache', settings: {}, folder: '/cas', code: 0 },
  { name: 'a named blob of a cache', settings: {}, folder: '/lfs/art/objects', code: 5 },
  { name: 'an unnamed blob of another store', settings: { cache: undefined }, folder: '/cas', code: 5 },
])('exits with $code from a backup that finds the file of $name deleted', async ({ settings, folder, code }) => {
  const server = await start(settings);
  const [lost, kept] = [randomBytes(300_000), randomBytes(300_000)];
  for (const bytes of [lost, kept]) await server.put(`${folder}/${hash('sha256', bytes)}`, bytes);
  await rm(await server.fileOf(lost));
  const repository = await testDirectory();
  expect(await runCairn(['backup', repository], { server: server.url })).toMatchObject({ code });
  const { stdout } = await runCairn(['backup', repository, '--contents'], { server: server.url });
  expect([lost, kept].map((bytes) => stdout.includes(formatHash(digestBlob(bytes).hash)))).toEqual([false, true]);
});

it('frees a chunked value that has a damaged chunk', async () => {
  const server = await start({ chunking: { kind: 'fastcdc', averageBytes: 128 * 1024 } });
  const chunks = [randomBytes(400_000), randomBytes(400_000)];
  const whole = Buffer.concat(chunks);
  for (const bytes of chunks) await server.put(casPath(bytes), bytes);
  await server.caller
    .rpc(ContentAddressableStorage)
    .spliceBlob({ blobDigest: remoteDigest(whole), chunkDigests: chunks.map(remoteDigest) });
  expect(await server.fileOf(whole)).toBeUndefined();
  await flipByte(await server.fileOf(chunks[0]!), 9);
  expect(await server.status(casPath(whole))).toBe(404);
  // The other chunk was uploaded under its own digest.
  await expect.poll(async () => (await server.usage()).CurrSize).toBe(400_000);
});

it('is a miss through a tier', async () => {
  const server = await start({ workers: 1 });
  const tier = await startTier({ urls: [server.url] });
  for (const pathOf of [() => '/cache/ccache/key', casPath]) {
    const bytes = randomBytes(300_000);
    await server.put(pathOf(bytes), bytes);
    await rm(await server.fileOf(bytes));
    expect(await tier.status(pathOf(bytes))).toBe(404);
  }
});

it('deletes the damaged blobs of a bucket', async () => {
  const store = new MemoryObjectStore();
  const server = await start({ bucket: { url: 's3://test', cacheBytesMax: 0, objects: store } });
  await server.put('/cache/ccache/key', randomBytes(20_000_000));
  for (const [name, bytes] of store.objects) if (bytes.length > 10_000_000) store.objects.delete(name);
  await runCairn(['scrub', '--now'], { server: server.url });
  expect(await server.status('/cache/ccache/key')).toBe(404);
  await expect.poll(server.usage).toMatchObject({ NumFiles: 0 });
});
