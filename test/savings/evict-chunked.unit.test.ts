// A cache whose blobs are compressed and chunked.

import { expect, it, vi } from 'vitest';
import type { NamedBlob } from '../../src/base/store/blob-store.js';
import { compressibleBytes, named, readBlob } from '../support/content/converted-blobs.js';
import { spliced } from '../support/servers/saving-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { blobOfParts, type RunningServer, runServer } from './running-server.js';

const cache = { bytesMax: 2 * 2 ** 20, keepSeconds: 2 };

/** Adds blobs one by one. Returns those that remain, and the least that the cache has held since its first eviction. */
async function fill({ local, isPresent, pass }: RunningServer, count: number, add: () => Promise<NamedBlob>) {
  const blobs: NamedBlob[] = [];
  let leastBytes = Number.POSITIVE_INFINITY;
  for (let index = 0; index < count; index++) {
    blobs.push(await add());
    await pass(2);
    if (!(await isPresent(blobs[0]!))) leastBytes = Math.min(leastBytes, local.liveBytes);
  }
  const left = (await Promise.all(blobs.map(isPresent))).flatMap((isLeft, index) => (isLeft ? [blobs[index]!] : []));
  return { left, leastBytes, newest: blobs.slice(-left.length) };
}

const hashesOf = (blobs: readonly NamedBlob[]) => blobs.map(({ digest }) => digest.hash);

it('evicts the oldest chunked blobs with their chunks, and not many more than it has to', async () => {
  const server = await runServer({ cache, settings: { compressionAtRest: false } });
  const random = seededRandom(1);
  const common = random.bytes(70_000);
  const { left, newest, leastBytes } = await fill(server, 50, async () => {
    const blob = spliced([common, random.bytes(70_000)]);
    await server.share(blob);
    return blob;
  });
  expect(hashesOf(left)).toEqual(hashesOf(newest));
  expect(leastBytes).toBeGreaterThan(0.85 * cache.bytesMax);
  expect(await server.writers()).toHaveLength(left.length);
  for (const { digest, bytes } of left) expect(await readBlob(server.store, digest.hash)).toEqual(bytes);
  expect(server.failures).toEqual([]);
});

it('holds about three times as much if its blobs compress to a quarter once they are cold', async () => {
  const server = await runServer({ cache, settings: { coldAfterSeconds: 10 } });
  const random = seededRandom(1);
  const { left, newest, leastBytes } = await fill(server, 120, async () => {
    const blob = named(compressibleBytes(random, 70_000));
    await server.store.write(blob.bytes);
    return blob;
  });
  expect(hashesOf(left)).toEqual(hashesOf(newest));
  expect(leastBytes).toBeGreaterThan(0.6 * cache.bytesMax);
  expect(70_000 * left.length).toBeGreaterThan(3 * 0.7 * cache.bytesMax);
});

it('stops evicting chunked blobs while a backup holds their chunks, and resumes afterwards', async () => {
  const server = await runServer({ cache, settings: { compressionAtRest: false } });
  const random = seededRandom(1);
  const { left } = await fill(server, 14, async () => {
    const blob = spliced([random.bytes(70_000), random.bytes(70_000)]);
    await server.share(blob);
    return blob;
  });
  await server.pass(5);
  const endHold = server.holds.begin(true);
  const bytes = random.bytes(300_000);
  await expect(server.store.write(bytes)).rejects.toThrow('holds their chunks');
  await server.pass(30);
  expect((await Promise.all(left.map(server.isPresent))).filter(Boolean).length).toBeGreaterThanOrEqual(9);
  endHold();
  await server.pass(2);
  await server.store.write(bytes);
});

it('does not wait for a conversion, which may itself be waiting for space', async () => {
  const { store, local, savings, share, pass } = await runServer();
  const blob = blobOfParts(0, 1);
  await store.write(blob.bytes);
  const space = Promise.withResolvers<void>();
  const write = local.write.bind(local);
  vi.spyOn(local, 'write').mockImplementation(async (source, options) => {
    if (options?.collectable) await space.promise;
    return write(source, options);
  });
  const sharing = share(blob);
  await pass(1);
  savings.tracker.scheduleRelease(blob.digest.hash);
  const outcome = await Promise.race([savings.tracker.releasePending().then(() => 'done'), pass(60)]);
  space.resolve();
  await sharing;
  expect(outcome).toBe('done');
});
