// Objects that disappear from the bucket, and buckets or metadata that refuse writes.

import { expect, it } from 'vitest';
import { sleep } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { logName } from '../../../../src/store/bucket/format/log-names.js';
import { bucketFirstOrphanScanMilliseconds } from '../../../../src/store/bucket/maintenance/session-maintenance.js';
import { packedBlobRecord } from '../../../../src/store/cas/rows/blob-records.js';
import { type BucketNodes, readWhole, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

const maintained = { maintenanceIntervalMilliseconds: 1000, cacheBytesMax: 0 };
const random = seededRandom(1);
const named = (bytes: Uint8Array) => ({ bytes, digest: digestBlob(bytes) });
const large = named(random.bytes(2 * bucketLimits.sharedObjectBlobBytesMax));
const below = (nodes: BucketNodes, folder: string) =>
  [...nodes.objects.keys()].filter((name) => name.startsWith(folder));
const none = { forgotten: 0, missing: 0 };

it('counts all blobs of a lost object as missing on every node, once one read has failed', () =>
  withTurningNodes(async (nodes) => {
    const [one, other] = [await nodes.start(maintained), await nodes.start(maintained)];
    const blobs = Array.from({ length: 10 }, () => named(random.bytes(100)));
    await Promise.all(blobs.map(({ bytes }) => one.write(bytes)));
    for (const name of below(nodes, 'log/')) nodes.objects.delete(name);
    await expect(readWhole(one, blobs[0]!.digest)).rejects.toMatchObject({ code: 'corrupt' });
    await expect.poll(() => other.damagedCount).toBe(10);
    expect(other.difference.missing).toBe(1);
    for (const { bytes, digest } of blobs) {
      expect((await other.write(bytes)).existed).toBe(false);
      await readWhole(one, digest);
    }
    expect(await one.rebuild()).toMatchObject({ lost: 0 });
    await expect.poll(() => other.difference).toEqual(none);
  }));

it('finds a lost large object without a read, and a rebuild deletes its blob', () =>
  withTurningNodes(async (nodes, clock) => {
    const store = await nodes.start(maintained);
    await store.write(large.bytes);
    nodes.objects.delete(below(nodes, 'large/')[0]!);
    await sleep(clock, bucketFirstOrphanScanMilliseconds);
    await expect.poll(() => [store.difference.missing, store.damagedCount]).toEqual([1, 1]);
    expect(await store.rebuild()).toMatchObject({ lost: 1 });
    await expect.poll(() => [store.difference.missing, store.damagedCount]).toEqual([0, 0]);
  }));

it.each([
  { folder: 'large/', blob: large },
  { folder: 'log/', blob: named(random.bytes(100)) },
])('clears the damage mark when a scrub finds an object below $folder restored', ({ folder, blob }) =>
  withTurningNodes(async (nodes) => {
    const store = await nodes.start(maintained);
    await store.write(blob.bytes);
    const name = below(nodes, folder)[0]!;
    const bytes = nodes.objects.get(name)!;
    nodes.objects.delete(name);
    await store.scrub({});
    expect([store.difference.missing, store.damagedCount]).toEqual([1, 1]);
    nodes.objects.set(name, bytes);
    expect(await store.scrub({})).toMatchObject({ blobs: 1, damaged: 0 });
    expect([store.difference.missing, store.damagedCount]).toEqual([0, 0]);
    expect(await store.stat([blob.digest.hash], { intent: 'keep' })).toEqual([{ size: blob.digest.size }]);
  }),
);

it('rewrites the object CAIRN only if the bucket has objects of this metadata', () =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    await first.write(large.bytes);
    await first.close();
    const id = nodes.objects.get('CAIRN');
    nodes.objects.delete('CAIRN');
    const backup = await nodes.backUp();
    await nodes.restore([]);
    await expect(nodes.start()).rejects.toMatchObject({ code: 'failed_precondition' });
    await nodes.restore(backup);
    await expect(nodes.start({ objects: new MemoryObjectStore() })).rejects.toMatchObject({
      code: 'failed_precondition',
    });
    await readWhole(await nodes.start(), large.digest);
    expect(nodes.objects.get('CAIRN')).toEqual(id);
  }));

it('deletes blobs and frees their objects while the bucket refuses every write', () =>
  withTurningNodes(async (nodes, clock) => {
    const objects = new MemoryObjectStore(nodes.objects);
    const put = objects.put.bind(objects);
    const store = await nodes.start({ ...maintained, objects });
    const kept = named(random.bytes(100));
    const small = Array.from({ length: 200 }, () => named(random.bytes(10_000)));
    await store.write(kept.bytes);
    await store.write(large.bytes);
    await Promise.all(small.map(({ bytes }) => store.write(bytes)));
    objects.put = () => Promise.reject(new CairnError('no_space', 'the quota is reached'));
    const hashes = [large, ...small].map(({ digest }) => digest.hash);
    expect(await store.delete(hashes)).not.toContain(false);
    await sleep(clock, 2 * bucketFirstOrphanScanMilliseconds);
    expect([...nodes.objects.values()].reduce((sum, { length }) => sum + length, 0)).toBeLessThan(10_000);
    expect(store.difference).toEqual(none);

    objects.put = put;
    await sleep(clock, 10_000);
    await store.close();
    await nodes.restore([]);
    const next = await nodes.start({ adoptsBucket: true });
    expect(await next.rebuild()).toMatchObject({ blobs: 1 });
    await readWhole(next, kept.digest);
  }));

it.each([
  { code: 'unavailable', relied: 'unavailable' },
  { code: 'no_space', relied: [{ size: large.digest.size }] },
] as const)('reports known blobs to readers while the metadata fails with $code', ({ code, relied }) =>
  withTurningNodes(async (nodes, clock) => {
    const store = await nodes.start(maintained);
    const { digest } = await store.write(large.bytes);
    const txn = nodes.kv.txn.bind(nodes.kv);
    nodes.kv.txn = () => Promise.reject(new CairnError(code, 'refused'));
    await sleep(clock, 2 * bucketLimits.bucketLeaseMilliseconds);
    try {
      expect(await store.stat([digest.hash])).toEqual([{ size: digest.size }]);
      expect(await store.stat([digest.hash], { intent: 'keep' }).catch((error) => error.code)).toEqual(relied);
    } finally {
      nodes.kv.txn = txn;
    }
  }),
);

it('aborts the multipart uploads of ended sessions, even those that completed none', () =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    await first.write(random.bytes(100));
    await first.close();
    const objects = new MemoryObjectStore(nodes.objects);
    const second = await nodes.start({ objects });
    await second.write(random.bytes(100));
    const uploads = [...new Set(below(nodes, 'log/').map((name) => `large/${name.split('/')[1]}/1-00`))];
    const aborted: string[] = [];
    Object.assign(objects, {
      async deleteUnfinished(prefix: string, isAbandoned: (name: string) => Promise<boolean>) {
        for (const name of uploads) if (name.startsWith(prefix) && (await isAbandoned(name))) aborted.push(name);
      },
    });
    await second.runMaintenance();
    expect(uploads).toHaveLength(2);
    expect(aborted).toEqual([uploads[0]]);
  }));

it.each([
  { folder: 'large/', blob: large, isRebuilt: false },
  { folder: 'log/', blob: named(random.bytes(100)), isRebuilt: false },
  { folder: 'log/', blob: named(random.bytes(100)), isRebuilt: true },
])('keeps a blob lost from $folder standalone when a collectable write repairs it (rebuild: $isRebuilt)', (row) =>
  withTurningNodes(async (nodes) => {
    const { bytes, digest } = row.blob;
    const { hash, size } = digest;
    const collectable = named(random.bytes(size));
    const [one, other] = [await nodes.start(maintained), await nodes.start(maintained)];
    await one.write(bytes);
    await one.write(collectable.bytes, { collectable: true });
    for (const name of below(nodes, row.folder)) nodes.objects.delete(name);
    await other.scrub({});
    expect(other.damagedCount).toBe(2);
    await other.write(collectable.bytes, { collectable: true });
    if (row.isRebuilt) {
      const record = packedBlobRecord(hash, bytes, true);
      nodes.leave(logName('gone', '1', 0), [{ entry: { kind: 'packed', hash, size, collectable: true }, record }]);
      await other.rebuild();
    } else {
      await other.write(bytes, { collectable: true });
    }
    for (const store of [one, other, await nodes.start()]) {
      expect(await store.list({ collectableOnly: true, limit: 10 })).toEqual([collectable.digest]);
      await readWhole(store, digest);
    }
  }),
);
