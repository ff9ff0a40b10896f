// A blob crosses the link once, whichever batches and single reads want it.

import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Digest } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { tierLimits } from '../../src/base/limits/tier.js';
import type { NamedBlobs } from '../../src/base/store/blob-store.js';
import { CairnClient } from '../../src/client/cairn-client.js';
import { RemoteStorageClient } from '../../src/client/services/remote-storage-client.js';
import { sha256Digest } from '../../src/names/cache-key/sha256-store.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { openTier } from './open-tier-store.js';

const size = 10_000;

async function start(hashName: 'blake3' | 'sha256', count: number, leaderPatienceMilliseconds = 3_600_000) {
  lowerLimits(tierLimits, { leaderPatienceMilliseconds });
  const tier = await openTier();
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await tier.close();
  });
  const store = hashName === 'blake3' ? tier.store : tier.sha256;
  const blobs = Array.from({ length: count }, () => randomBytes(size));
  const digests: Digest[] = [];
  for (const bytes of blobs) {
    const sha256 = sha256Digest(bytes);
    await fetch(`${tier.url}/cache/web/cas/${Buffer.from(sha256.hash).toString('hex')}`, {
      method: 'PUT',
      body: bytes,
    });
    digests.push(hashName === 'sha256' ? sha256 : (await tier.client.put(bytes)).digest);
  }
  const { prototype } = (hashName === 'blake3' ? CairnClient : RemoteStorageClient) as typeof RemoteStorageClient;
  const { readBatch } = prototype;
  const released = Promise.withResolvers<void>();
  /** Batches wait until the test releases them. */
  const batches = vi.spyOn(prototype, 'readBatch').mockImplementation(async function (this: RemoteStorageClient, some) {
    await released.promise;
    return readBatch.call(this, some);
  });
  return { ...tier, store, blobs, digests, batches, release: released.resolve };
}

async function read(store: NamedBlobs, { hash }: Digest): Promise<Buffer> {
  const handle = (await store.open(hash))!;
  return Buffer.from(await handle.read({ start: 0, end: size }).finally(() => handle.close()));
}

async function readBatch(store: NamedBlobs, digests: readonly Digest[]): Promise<Buffer[]> {
  await store.stat(
    digests.map(({ hash }) => hash),
    { willRead: digests },
  );
  return Promise.all(digests.map((digest) => read(store, digest)));
}

it.each(['blake3', 'sha256'] as const)('fetches overlapping batches and single reads once (%s)', async (hashName) => {
  const { store, blobs, digests, batches, release, counts } = await start(hashName, 6);
  const first = readBatch(store, digests.slice(0, 4));
  await expect.poll(() => batches.mock.calls.length).toBe(1);
  // After this lookup, a single read needs no other.
  await store.stat([digests[0]!.hash], { intent: 'hold' });
  const singles = Promise.all([read(store, digests[0]!), read(store, digests[1]!)]);
  const others = [readBatch(store, digests), readBatch(store, digests.slice(2))];
  await expect.poll(() => batches.mock.calls.length).toBeGreaterThan(1);
  release();
  expect(await Promise.all([first, singles, ...others])).toEqual([
    blobs.slice(0, 4),
    blobs.slice(0, 2),
    blobs,
    blobs.slice(2),
  ]);
  expect(counts.fetchedBytes).toBe(6 * size);
});

it.each(['blake3', 'sha256'] as const)('lets a single read overtake a slow batch (%s)', async (hashName) => {
  const { store, blobs, digests, batches, release } = await start(hashName, 2, 20);
  const slow = readBatch(store, digests);
  await expect.poll(() => batches.mock.calls.length).toBe(1);
  expect(await read(store, digests[0]!)).toEqual(blobs[0]);
  release();
  expect(await slow).toEqual(blobs);
});

it('gives the followers their blobs if the leading batch fails', async () => {
  const { store, blobs, digests, batches, counts } = await start('blake3', 3);
  const failed = Promise.withResolvers<void>();
  batches.mockImplementation(() => failed.promise.then(() => Promise.reject(new CairnError('overloaded', 'busy'))));
  const reads = [readBatch(store, digests), readBatch(store, digests)];
  await expect.poll(() => batches.mock.calls.length).toBeGreaterThan(0);
  failed.resolve();
  expect(await Promise.all(reads)).toEqual([blobs, blobs]);
  expect(counts.fetchedBytes).toBe(3 * size);
});

it('requests a bounded number of bytes at once, and lets no single read wait for the queue', async () => {
  lowerLimits(tierLimits, { batchedDownloadsBytesMax: 2 * size });
  const { store, blobs, digests, batches, release, counts } = await start('blake3', 5);
  const reads = digests.map((digest) => readBatch(store, [digest]));
  expect(await read(store, digests[4]!)).toEqual(blobs[4]);
  expect(batches).toHaveBeenCalledTimes(2);
  release();
  expect((await Promise.all(reads)).flat()).toEqual(blobs);
  expect(counts.fetchedBytes).toBe(5 * size);
});
