import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type BlobHash, toHash } from '../../../../src/base/digest.js';
import { limits } from '../../../../src/base/limits.js';
import { Contents, type LogItem } from '../../../../src/store/bucket/format/log-object.js';
import { choosePack } from '../../../../src/store/bucket/maintenance/packer.js';
import { encodeKeyRecord } from '../../../../src/store/cas/rows/blob-records.js';
import { BucketNodes } from '../../../support/bucket-nodes.js';
import { blobItem } from '../../../support/fill-bucket.js';
import { seededRandom } from '../../../support/random.js';

const kib = 1024;
const objectsOf = (sizes: readonly number[], livePart = 1) =>
  sizes.map((bytes) => ({ bytes, liveBytes: Math.floor(bytes * livePart) }));

describe('choosePack', () => {
  it('leaves a few small objects alone, and packs many', () => {
    const few = limits.bucketPackObjectsCountMin - 1;
    expect(choosePack(objectsOf(Array(few).fill(10 * kib)))).toEqual([]);
    expect(choosePack(objectsOf(Array(few + 1).fill(10 * kib)))).toHaveLength(few + 1);
    expect(choosePack(objectsOf(Array(1000).fill(10 * kib)))).toHaveLength(limits.bucketPackObjectsCountMax);
  });

  it('adds a large object only to a pack that already has as many bytes', () => {
    const large = 8 * kib * kib;
    const small = Array(limits.bucketPackObjectsCountMin).fill(100 * kib);
    expect(choosePack(objectsOf([large, ...small]))).toHaveLength(small.length);
    expect(choosePack(objectsOf([large, ...small, large / 2, large / 2]))).toHaveLength(small.length + 3);
  });

  it('takes an object that is mostly dead', () => {
    const full = limits.bucketPackBytesMax;
    expect(choosePack(objectsOf([full], 0.6))).toEqual([]);
    expect(choosePack(objectsOf([full, full], 0.4))).toHaveLength(1);
  });

  it('reads no more than fits into memory', () => {
    expect(choosePack(objectsOf(Array(100).fill(limits.bucketPackBytesMax), 0))).toHaveLength(1);
  });
});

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
    const dead = blobItem(random.bytes(limits.sharedObjectBlobBytesMax));
    // An older object may still hold a blob that was deleted later.
    await nodes.plant('log/gone/1', [blobItem(random.bytes(10))]);
    await nodes.plant('log/gone/2', randomHashes(30_000).map(deletion));
    await nodes.plant('log/gone/3', [dead]);
    await nodes.plant('log/gone/4', [deletion(dead.entry.hash)]);
    await nodes.start({ maintenanceIntervalMilliseconds: 10, remarksMin: 100_000 });
    // Replaced objects are deleted once there is nothing more to pack.
    await expect.poll(() => nodes.objects.has('log/gone/3')).toBe(false);
    expect(nodes.objects.has('log/gone/2')).toBe(true);
  });

  it('drops remarks that no object contradicts', async () => {
    const [kept, deleted] = [blobItem(random.bytes(10)), blobItem(random.bytes(10))];
    const elsewhere = { kind: 'elsewhere', hash: kept.entry.hash, collectable: undefined, damaged: undefined } as const;
    await nodes.plant('log/gone/1', [kept, deleted]);
    await nodes.plant('log/gone/2', [...randomHashes(100), deleted.entry.hash].map(deletion));
    await nodes.plant('log/gone/3', [{ entry: elsewhere }]);
    const store = await nodes.start({ maintenanceIntervalMilliseconds: 10, remarksMin: 100 });
    await expect.poll(() => nodes.objects.has('log/gone/2')).toBe(false);
    const [pack, ...others] = [...nodes.objects].filter(([name]) => /\/p\d/.test(name));
    expect(others).toEqual([]);
    expect([...new Contents(...pack!).entries()]).toMatchObject([{ kind: 'deleted', hash: deleted.entry.hash }]);
    await store.close();
    const stats = await (await nodes.start()).stat([kept.entry.hash, deleted.entry.hash]);
    expect(stats).toEqual([{ size: 10 }, undefined]);
  });

  it('stores key records contiguously', async () => {
    const keyRecord = (key: BlobHash, bytes: Uint8Array): LogItem => ({
      entry: { kind: 'keyRecord', hash: key, size: bytes.length, collectable: undefined },
      record: encodeKeyRecord(key, bytes),
    });
    for (const [i, key] of randomHashes(limits.bucketPackObjectsCountMin).entries()) {
      await nodes.plant(`log/gone/${i}`, [blobItem(random.bytes(10)), keyRecord(key, random.bytes(100))]);
    }
    await nodes.start({ maintenanceIntervalMilliseconds: 10 });
    const findPack = () => [...nodes.objects].find(([name]) => /\/p\d/.test(name));
    await expect.poll(findPack).toBeDefined();
    const kinds = [...new Contents(...findPack()!).entries()].map(({ kind }) => kind);
    expect(kinds.lastIndexOf('keyRecord')).toBe(limits.bucketPackObjectsCountMin - 1);
  });
});
