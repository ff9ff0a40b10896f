import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { type BlobHash, toHash } from '../../../../src/base/digest.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { Contents, type LogItem } from '../../../../src/store/bucket/format/log-object.js';
import { ObjectRows } from '../../../../src/store/bucket/log/object-rows.js';
import { bucketPackObjectsCountMin, PackQueues } from '../../../../src/store/bucket/maintenance/pack-queues.js';
import { ObjectCache } from '../../../../src/store/bucket/read-cache/object-cache.js';
import { encodeKeyRecord } from '../../../../src/store/cas/rows/blob-records.js';
import { BucketNodes, readWhole, smallRunSizes, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { blobItem } from '../../../support/bucket/fill-bucket.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { seededRandom } from '../../../support/simulation/random.js';

const deletion = (hash: BlobHash): LogItem => ({ entry: { kind: 'deleted', hash } });

describe('Packer', () => {
  const random = seededRandom(1);
  const randomHashes = (count: number) => Array.from({ length: count }, () => toHash(random.bytes(32)));
  let nodes: BucketNodes;
  beforeEach(async () => {
    nodes = await BucketNodes.open();
    await (await nodes.start()).close();
  });
  afterEach(() => nodes.close());

  it('leaves objects alone that would stay as large as they are', async () => {
    const dead = blobItem(random.bytes(bucketLimits.sharedObjectBlobBytesMax));
    // An older object may still hold a blob that was deleted later.
    await nodes.plant('log/gone/1', [blobItem(random.bytes(10))]);
    await nodes.plant('log/gone/2', randomHashes(30_000).map(deletion));
    await nodes.plant('log/gone/3', [dead]);
    await nodes.plant('log/gone/4', [deletion(dead.entry.hash)]);
    await nodes.start({ maintenanceIntervalMilliseconds: 10, recordlessMin: 100_000 });
    // Replaced objects are deleted once there is nothing more to pack.
    await expect.poll(() => nodes.objects.has('log/gone/3')).toBe(false);
    expect(nodes.objects.has('log/gone/2')).toBe(true);
  });

  it('marks the damaged blob that keeps it from repacking an object', async () => {
    const bytes = random.bytes(100);
    const [kept, dead] = [blobItem(bytes), blobItem(random.bytes(bucketLimits.sharedObjectBlobBytesMax))];
    await nodes.plant('log/gone/1', [kept, dead]);
    await nodes.plant('log/gone/2', [deletion(dead.entry.hash)]);
    const object = nodes.objects.get('log/gone/1')!;
    object[Buffer.from(object).indexOf(bytes)]! ^= 1;
    const store = await nodes.start();
    await store.encodings.reclaim();
    expect(await store.stat([kept.entry.hash])).toEqual([undefined]);
  });

  it('drops entries without a record that no object contradicts', async () => {
    const [kept, deleted] = [blobItem(random.bytes(10)), blobItem(random.bytes(10))];
    const elsewhere = { kind: 'elsewhere', hash: kept.entry.hash, collectable: undefined, damaged: undefined } as const;
    await nodes.plant('log/gone/1', [kept, deleted]);
    await nodes.plant('log/gone/2', [...randomHashes(100), deleted.entry.hash].map(deletion));
    await nodes.plant('log/gone/3', [{ entry: elsewhere }]);
    const store = await nodes.start({ maintenanceIntervalMilliseconds: 10, recordlessMin: 100 });
    await expect.poll(() => nodes.objects.has('log/gone/2')).toBe(false);
    const [pack, ...others] = [...nodes.objects].filter(([name]) => /\/p\d/.test(name));
    expect(others).toEqual([]);
    expect([...new Contents(...pack!).entries()]).toMatchObject([{ kind: 'deleted', hash: deleted.entry.hash }]);
    await store.close();
    const stats = await (await nodes.start()).stat([kept.entry.hash, deleted.entry.hash]);
    expect(stats).toEqual([{ size: 10 }, undefined]);
  });

  it.each([
    { cache: 'intact', getsCount: 0 },
    { cache: 'damaged', getsCount: bucketPackObjectsCountMin },
  ])('sends $getsCount GETs to pack its own commits if its cache is $cache', async ({ cache, getsCount }) => {
    const objects = new MemoryObjectStore(nodes.objects);
    const get = vi.spyOn(objects, 'get');
    if (cache === 'damaged') {
      const read = vi.spyOn(ObjectCache.prototype, 'readIfCached');
      read.mockImplementation(async (name) => nodes.objects.get(name)!.slice().fill(0, -50));
      onTestFinished(() => read.mockRestore());
    }
    const store = await nodes.start({ objects, maintenanceIntervalMilliseconds: 3_600_000 });
    for (let i = 0; i < bucketPackObjectsCountMin; i++) await store.write(random.bytes(100));
    await store.runMaintenance();
    const countGets = () => get.mock.calls.filter(([name]) => name.startsWith('log/')).length;
    expect([...nodes.objects.keys()].filter((name) => /\/p\d/.test(name))).toHaveLength(1);
    expect(countGets()).toBe(getsCount);
    for (const digest of await store.list({ limit: 100 })) await readWhole(store, digest);
    if (cache === 'intact') expect(countGets()).toBe(0);
  });

  it('stores key records contiguously', async () => {
    const keyRecord = (key: BlobHash, bytes: Uint8Array): LogItem => ({
      entry: { kind: 'keyRecord', hash: key, size: bytes.length, collectable: undefined },
      record: encodeKeyRecord(key, bytes),
    });
    for (const [i, key] of randomHashes(bucketPackObjectsCountMin).entries()) {
      await nodes.plant(`log/gone/${i}`, [blobItem(random.bytes(10)), keyRecord(key, random.bytes(100))]);
    }
    await nodes.start({ maintenanceIntervalMilliseconds: 10 });
    const findPack = () => [...nodes.objects].find(([name]) => /\/p\d/.test(name));
    await expect.poll(findPack).toBeDefined();
    const kinds = [...new Contents(...findPack()!).entries()].map(({ kind }) => kind);
    expect(kinds.lastIndexOf('keyRecord')).toBe(bucketPackObjectsCountMin - 1);
  });
});

it('visits no object while idle, and only the changed ones after a delete', () =>
  withTurningNodes(async (nodes, clock) => {
    lowerLimits(bucketLimits, { bucketPackBytesMax: 4096 });
    const random = seededRandom(1);
    const items = Array.from({ length: 50 }, () => blobItem(random.bytes(3000)));
    await (await nodes.start()).close();
    for (const [i, item] of items.entries()) await nodes.plant(`log/gone/${i}`, [item]);
    const store = await nodes.start({ maintenanceIntervalMilliseconds: 100, runSizes: smallRunSizes });
    await sleep(clock, 2000);
    const [walk, measure] = [vi.spyOn(ObjectRows.prototype, 'objects'), vi.spyOn(PackQueues.prototype, 'set')];
    onTestFinished(() => void vi.restoreAllMocks());
    await sleep(clock, 2000);
    await store.delete([items[0]!.entry.hash]);
    await sleep(clock, 2000);
    expect([walk.mock.calls.length, measure.mock.calls.length]).toEqual([0, 2]);
  }));

it('takes over the objects of a server that has stopped', () =>
  withTurningNodes(async (nodes, clock) => {
    const leaving = await nodes.start({ maintenanceIntervalMilliseconds: 3_600_000 });
    await nodes.start({ maintenanceIntervalMilliseconds: 100 });
    for (let i = 0; i < bucketPackObjectsCountMin; i++) await leaving.write(Buffer.from(`blob ${i}`));
    const hasPack = () => [...nodes.objects.keys()].some((name) => /^log.*\/p\d/.test(name));
    await sleep(clock, 10_000);
    expect(hasPack()).toBe(false);
    await leaving.close();
    await sleep(clock, 1000);
    expect(hasPack()).toBe(true);
  }));
