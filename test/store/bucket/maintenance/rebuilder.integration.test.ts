// Recovers from the bucket what its metadata has lost.

import { expect, it } from 'vitest';
import { type BlobHash, formatHash } from '../../../../src/base/digest.js';
import { errorCode } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import type { BlobStore } from '../../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { prefixRange, textKey } from '../../../../src/meta/keys.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import { commitLogPrefix, nameAfter } from '../../../../src/store/bucket/format/commit-log-rows.js';
import { readBytes, storeChunks } from '../../../support/bucket/bucket-chunks.js';
import { withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { type SeededRandom, seededRandom } from '../../../support/simulation/random.js';

class Ledger {
  readonly there = new Map<string, Uint8Array>();
  readonly deleted: BlobHash[] = [];
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** Stores blobs one at a time, so that each has its own log object, and deletes some of them. */
  async fill(store: BlobStore, count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const bytes = this.#random.bytes(i % 10 === 0 ? 2 * bucketLimits.sharedObjectBlobBytesMax : 100 + i);
      const { digest } = await store.write(bytes, i % 7 === 0 ? { collectable: true } : {});
      this.there.set(formatHash(digest.hash), bytes);
    }
    const victims = [...this.there].filter(() => this.#random.chance(0.2));
    for (const [name, bytes] of victims) {
      const { hash } = digestBlob(bytes);
      await store.delete([hash]);
      this.there.delete(name);
      this.deleted.push(hash);
    }
  }

  async findMissing(store: BlobStore): Promise<string[]> {
    const missing: string[] = [];
    for (const [name, bytes] of this.there) {
      const handle = await store.open(digestBlob(bytes).hash).catch(() => undefined);
      const end = await handle?.read({ start: bytes.length - 100, end: bytes.length }).catch(() => undefined);
      await handle?.close();
      if (end === undefined || Buffer.compare(end, bytes.subarray(-100)) !== 0) missing.push(name);
    }
    return missing;
  }
}

const maintained = { maintenanceIntervalMilliseconds: 1000 };
const detectsLoss = (store: BucketStore) => expect.poll(() => store.difference.forgotten).toBeGreaterThan(0);

it('recovers everything that restored metadata lacks, and deletes nothing before that', () =>
  withTurningNodes(async (nodes) => {
    const ledger = new Ledger(seededRandom(1));
    const first = await nodes.start(maintained);
    await ledger.fill(first, 20);
    const backup = await nodes.backUp();
    await ledger.fill(first, 30);
    // The objects that the backup lists have been packed since.
    await expect.poll(() => [...nodes.objects.keys()].some((name) => /\/p\d/.test(name))).toBe(true);
    await first.close();
    await nodes.restore(backup);

    const { items } = await nodes.kv.range(prefixRange(textKey(commitLogPrefix)));
    const named = new Set(items.map(({ key }) => nameAfter(commitLogPrefix, key)));
    const forgotten = [...nodes.objects.keys()].filter((name) => name.startsWith('log/') && !named.has(name));
    const second = await nodes.start(maintained);
    await detectsLoss(second);
    expect(forgotten.filter((name) => !nodes.objects.has(name))).toEqual([]);
    expect((await ledger.findMissing(second)).length).toBeGreaterThan(0);
    expect((await second.rebuild()).blobs).toBeGreaterThan(0);
    await expect.poll(() => second.difference).toEqual({ forgotten: 0, missing: 0 });
    expect(await ledger.findMissing(second)).toEqual([]);
    await second.close();
    const third = await nodes.start(maintained);
    expect(await ledger.findMissing(third)).toEqual([]);
  }));

it('rebuilds from the bucket alone, and does not resurrect deleted blobs', () =>
  withTurningNodes(async (nodes) => {
    const ledger = new Ledger(seededRandom(2));
    const first = await nodes.start(maintained);
    await ledger.fill(first, 50);
    await first.close();
    await nodes.restore([]);
    await expect(nodes.start(maintained)).rejects.toMatchObject({ code: 'failed_precondition' });

    const second = await nodes.start({ ...maintained, adoptsBucket: true });
    expect(await second.rebuild()).toMatchObject({ blobs: ledger.there.size, lost: 0 });
    expect(await ledger.findMissing(second)).toEqual([]);
    expect((await second.stat(ledger.deleted)).every((stat) => stat === undefined)).toBe(true);
    expect(await second.rebuild()).toMatchObject({ blobs: 0, lost: 0 });
  }));

it('counts the blobs that are lost, and removes them from the index', () =>
  withTurningNodes(async (nodes) => {
    const ledger = new Ledger(seededRandom(6));
    const first = await nodes.start();
    await ledger.fill(first, 5);
    await first.close();
    const [lost] = [...nodes.objects.keys()].filter((name) => /^log\/.*\/2-/.test(name));
    nodes.objects.delete(lost!);
    const second = await nodes.start();
    expect(await second.rebuild()).toMatchObject({ blobs: 0, lost: 1 });
    expect((await ledger.findMissing(second)).length).toBe(1);
    expect(await second.rebuild()).toMatchObject({ blobs: 0, lost: 0 });
  }));

it('keeps a lost blob that a client of another node stores concurrently', () =>
  withTurningNodes(async (nodes) => {
    const bytes = seededRandom(6).bytes(100);
    const other = await nodes.start();
    const { digest } = await other.write(bytes);
    const [lost] = [...nodes.objects.keys()].filter((name) => name.startsWith('log/'));
    nodes.objects.delete(lost!);
    const objects = new MemoryObjectStore(nodes.objects);
    const put = objects.put.bind(objects);
    let storing: Promise<unknown> | undefined;
    objects.put = async (...object) => {
      if (object[0].startsWith('log/')) storing ??= other.write(bytes);
      await new Promise(setImmediate);
      await put(...object);
    };
    const rebuilding = await nodes.start({ objects });
    expect(await rebuilding.rebuild()).toMatchObject({ lost: 1 });
    await storing;
    expect(await other.stat([digest.hash], { intent: 'keep' })).toEqual([{ size: 100 }]);
  }));

it('does not report a blob as present that was deleted after the backup', () =>
  withTurningNodes(async (nodes) => {
    const bytes = seededRandom(6).bytes(2 * bucketLimits.sharedObjectBlobBytesMax);
    const first = await nodes.start(maintained);
    const { digest } = await first.write(bytes);
    const backup = await nodes.backUp();
    await first.delete([digest.hash]);
    await expect.poll(() => [...nodes.objects.keys()].filter((name) => name.startsWith('large/'))).toEqual([]);
    await first.close();
    await nodes.restore(backup);
    const second = await nodes.start(maintained);
    expect(await second.rebuild()).toMatchObject({ blobs: 0, lost: 1 });
    expect((await second.write(bytes)).existed).toBe(false);
  }));

it.each([
  { name: 'was deleted', isDeleted: true, isStoredAgain: false, want: 'absent' },
  { name: 'was never deleted', isDeleted: false, isStoredAgain: false, want: 'corrupt' },
  { name: 'was deleted and stored again', isDeleted: true, isStoredAgain: true, want: 'corrupt' },
])('reports a chunked blob without a manifest as $want if it $name', ({ isDeleted, isStoredAgain, want }) =>
  withTurningNodes(async (nodes) => {
    const bytes = seededRandom(8).bytes(300_000);
    const { hash } = digestBlob(bytes);
    const first = await nodes.start({ maintenanceIntervalMilliseconds: 2 ** 30 });
    const { encodings } = first;
    const store = async () => {
      const manifest = await storeChunks(first, bytes);
      await encodings.storeChunked(digestBlob(bytes), manifest, { writer: encodings.writer, creates: true });
      return manifest;
    };
    const { root } = await store();
    await first.delete([root]);
    // The restored metadata lists the blob's record and the manifest's tombstone, but not the blob's tombstone.
    const backup = await nodes.backUp();
    if (isDeleted) await first.delete([hash]);
    if (isStoredAgain) await first.delete([(await store()).root]);
    await first.write(Uint8Array.of(1));
    await first.close();
    await nodes.restore(backup);

    const second = await nodes.start();
    await second.rebuild();
    expect(await readBytes(second, hash).then((found) => (found ? 'intact' : 'absent'), errorCode)).toBe(want);
  }),
);

it('erases the bytes of deleted blobs from shared objects in a purge, beside a running server', () =>
  withTurningNodes(async (nodes) => {
    const ledger = new Ledger(seededRandom(7));
    const server = await nodes.start(maintained);
    const secret = Buffer.from('a secret that has leaked');
    const [{ digest }] = await Promise.all([server.write(secret), ledger.fill(server, 3)]);
    await server.delete([digest.hash]);
    const isInBucket = () => [...nodes.objects.values()].some((bytes) => Buffer.from(bytes).includes(secret));
    const command = await nodes.start({ isGuest: true });
    await command.rebuild();
    expect(isInBucket()).toBe(true);
    await command.purge();
    expect(isInBucket()).toBe(false);
    expect(await ledger.findMissing(server)).toEqual([]);
  }));
