// Compressed and chunked blobs in a bucket: their forms, their cost, and conversions that race with other nodes.

import { describe, expect, it } from 'vitest';
import { sleep } from '../../../src/base/clock.js';
import type { BlobHash } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { bucketLimits } from '../../../src/base/limits/bucket.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { ObjectStore } from '../../../src/lib/object-store/object-store.js';
import { decompress } from '../../../src/lib/zstd/zstd.js';
import { keyName } from '../../../src/meta/keys.js';
import type { KvStore, Txn } from '../../../src/meta/kv.js';
import type { BucketStore } from '../../../src/store/bucket/bucket-store.js';
import { noUse } from '../../../src/store/bucket/delete/blob-use.js';
import { endOfSession } from '../../../src/store/bucket/log/heartbeat.js';
import { compressedBlobBytesMin } from '../../../src/store/cas/encoding/compress-blob.js';
import { convertToChunks, noPause, readBytes, storeChunks } from '../../support/bucket/bucket-chunks.js';
import { type BucketNodes, withTurningNodes } from '../../support/bucket/bucket-nodes.js';
import { blobItem } from '../../support/bucket/fill-bucket.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { textBytes } from '../../support/content/text-bytes.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const small = textBytes(random, 5000);
const medium = textBytes(random, 300_000);
/** Its frames fit in a shared object. */
const shrinking = textBytes(random, 1_500_000);
const large = textBytes(random, 2_500_000);
/** Compressed through a temporary file. */
const huge = textBytes(random, bucketLimits.bucketCompressedInMemoryBytesMax + 1);
const chunked = textBytes(random, 1_200_000);
const noise = Buffer.from(random.bytes(100_000));

const hashOf = (bytes: Uint8Array) => digestBlob(bytes).hash;
const compress = (store: BucketStore, bytes: Uint8Array) => store.encodings.compress(hashOf(bytes), noPause);
const namesIn = (nodes: BucketNodes, folder: string) =>
  [...nodes.objects.keys()].filter((name) => name.startsWith(folder));
const maintained = { maintenanceIntervalMilliseconds: 1000 };

/** Can hold back the next PUT into a folder, before it takes effect. */
class HeldObjects extends MemoryObjectStore {
  #hold: { readonly folder: string; onReached(): void; readonly released: Promise<void> } | undefined;

  /** Resolves when the PUT has arrived, with the function that lets it continue. */
  async hold(folder: string): Promise<() => void> {
    const [reached, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    this.#hold = { folder, onReached: reached.resolve, released: released.promise };
    await reached.promise;
    return released.resolve;
  }

  override put: ObjectStore['put'] = async (name, ...rest) => {
    const hold = this.#hold;
    if (hold !== undefined && name.startsWith(hold.folder)) {
      this.#hold = undefined;
      hold.onReached();
      await hold.released;
    }
    return super.put(name, ...rest);
  };
}

async function startHeld(nodes: BucketNodes): Promise<[BucketStore, HeldObjects]> {
  const objects = new HeldObjects(nodes.objects);
  return [await nodes.start({ ...maintained, objects }), objects];
}

/** Metadata that can fail a commit, and deliver its transaction later. */
function unreliable(inner: KvStore) {
  const state: { fails: boolean; late: Txn | undefined } = { fails: false, late: undefined };
  const txn: KvStore['txn'] = async (given) => {
    const isCommit = given.success.some((step) => step.kind === 'put' && keyName(step.key).includes('order/log/'));
    if (!state.fails || !isCommit) return inner.txn(given);
    [state.fails, state.late] = [false, given];
    throw new CairnError('internal', 'the response was lost');
  };
  const kv = new Proxy(inner, { get: (_, name: keyof KvStore) => (name === 'txn' ? txn : inner[name].bind(inner)) });
  return { kv, state, deliver: async () => (await inner.txn(state.late!)).succeeded };
}

async function storeAllForms(store: BucketStore): Promise<Buffer[]> {
  const blobs = [small, medium, shrinking, large, huge, noise, chunked];
  for (const bytes of blobs) await store.write(bytes);
  await convertToChunks(store, chunked);
  await Promise.all(blobs.map((bytes) => compress(store, bytes)));
  return blobs;
}

async function describeStore(store: BucketStore) {
  const { blobs } = await store.encodings.listStored({});
  return { blobs, space: store.encodings.space, chunkedCount: store.encodings.chunkedCount };
}

async function expectBlobs(store: BucketStore, blobs: readonly Buffer[]): Promise<void> {
  for (const bytes of blobs) expect(await readBytes(store, hashOf(bytes))).toEqual(bytes);
}

/** Stops the nodes, loses the metadata, and returns a node that has rebuilt it. */
async function rebuildFromNothing(nodes: BucketNodes, stores: readonly BucketStore[]): Promise<BucketStore> {
  for (const store of stores) await store.close();
  await nodes.restore([]);
  const store = await nodes.start({ adoptsBucket: true });
  await store.rebuild();
  return store;
}

describe('stored forms', () => {
  it('are the same on a following node, after packing, on a new node and after a rebuild', () =>
    withTurningNodes(async (nodes) => {
      const [writer, follower] = [await nodes.start({ ...maintained, compressesChunks: true }), await nodes.start()];
      const blobs = await storeAllForms(writer);
      const encodings = blobs.map((bytes) => writer.encodings.findStored(hashOf(bytes))?.encoding);
      expect(encodings).toEqual([...Array(5).fill('compressed'), 'incompressible', 'chunked']);
      const bytes = blobs.reduce((sum, { length }) => sum + length, 0);
      const { storedBytes } = writer.encodings.space;
      expect(storedBytes).toBeLessThan(0.6 * bytes);
      expect(await writer.usage()).toMatchObject({ bytes, storedBytes });
      expect(await writer.list({ limit: 100, withoutChunks: true })).toHaveLength(blobs.length);
      const want = await describeStore(writer);
      expect(await describeStore(follower)).toEqual(want);
      await expectBlobs(follower, blobs);

      const bucketBytes = () => [...nodes.objects.values()].reduce((sum, { length }) => sum + length, 0);
      await expect.poll(() => writer.encodings.reclaim().then(bucketBytes)).toBeLessThan(storedBytes + 50_000);
      expect(namesIn(nodes, 'large/')).toHaveLength(2);
      const late = await nodes.start();
      for (const store of [writer, follower, late]) expect(await describeStore(store)).toEqual(want);
      expect(await late.scrub({})).toMatchObject({ bytes, damaged: 0 });

      const rebuilt = await rebuildFromNothing(nodes, [writer, follower, late]);
      expect(rebuilt.encodings.space).toEqual(want.space);
      await expectBlobs(rebuilt, blobs);
    }));

  it('return ranges, plain or as frames', () =>
    withTurningNodes(async (nodes) => {
      const store = await nodes.start({ compressesChunks: true });
      await storeAllForms(store);
      for (const bytes of [medium, large, chunked]) {
        const handle = (await store.open(hashOf(bytes)))!;
        const range = { start: 2 * storeLimits.blockBytes, end: 3 * storeLimits.blockBytes };
        const want = new Uint8Array(bytes.subarray(range.start, range.end));
        expect(new Uint8Array(await handle.read({ ...range, start: range.start + 1 }))).toEqual(want.subarray(1));
        expect(new Uint8Array(decompress(await handle.readCompressed!(range), want.length))).toEqual(want);
        await handle.close();
      }
    }));

  it.each([
    { finder: 'a read', find: (store: BucketStore, hash: BlobHash) => readBytes(store, hash).catch(() => {}) },
    { finder: 'a scrub', find: (store: BucketStore) => store.scrub({}) },
  ])('count as missing once $finder has found them damaged, until a scrub finds them intact', ({ find }) =>
    withTurningNodes(async (nodes) => {
      const store = await nodes.start({ cacheBytesMax: 0 });
      for (const bytes of [medium, large]) {
        await store.write(bytes);
        await compress(store, bytes);
        const name = namesIn(nodes, bytes === large ? 'large/' : 'log/').at(-1)!;
        const flip = () => {
          nodes.objects.get(name)![100_000]! ^= 1;
        };
        flip();
        await find(store, hashOf(bytes));
        expect(await store.stat([hashOf(bytes)])).toEqual([undefined]);
        flip();
        await store.scrub({});
        expect(await store.stat([hashOf(bytes)])).toEqual([{ size: bytes.length }]);
        await expectBlobs(store, [bytes]);
      }
    }),
  );

  it('keep the hint that a blob is incompressible through packs that drop entries without a record', () =>
    withTurningNodes(async (nodes) => {
      const store = await nodes.start({ recordlessMin: 1 });
      await store.write(noise);
      await compress(store, noise);
      await expect.poll(() => store.runMaintenance().then(() => namesIn(nodes, 'log/').join())).toMatch(/\/p\d/);
      expect((await nodes.start()).encodings.findStored(hashOf(noise))?.encoding).toBe('incompressible');
    }));
});

describe('requests', () => {
  it('upload chunks once, and commit concurrent compressions together', () =>
    withTurningNodes(async (nodes, clock) => {
      const store = await nodes.start({ compressesChunks: true, maintenanceIntervalMilliseconds: 2 ** 30 });
      const commitsOf = async (work: () => Promise<unknown>) => {
        const before = namesIn(nodes, 'log/').length;
        await work();
        return namesIn(nodes, 'log/').length - before;
      };
      // One for the chunks, and one for the manifest.
      expect(await commitsOf(() => storeChunks(store, Buffer.concat([chunked, noise, noise])))).toBe(2);
      expect(await commitsOf(() => storeChunks(store, random.bytes(300_000)))).toBe(2);
      const { blobs } = await store.encodings.listStored({});
      expect(blobs.filter(({ size, encoding }) => size >= compressedBlobBytesMin && !encoding)).toEqual([]);
      const many = Array.from({ length: 100 }, (_, i) => textBytes(random, 2000 + 1000 * i));
      await Promise.all(many.map((bytes) => store.write(bytes)));
      const slowly = (bytes: Buffer) => store.encodings.compress(hashOf(bytes), () => sleep(clock, 100));
      expect(await commitsOf(() => Promise.all(many.map(slowly)))).toBe(1);
    }));
});

describe('a conversion', () => {
  it('is dropped, with its object, if the blob is deleted during the upload', () =>
    withTurningNodes(async (nodes) => {
      const [[converter, objects], other] = [await startHeld(nodes), await nodes.start(maintained)];
      await other.write(large);
      await converter.stat([hashOf(large)]);
      const converting = compress(converter, large);
      const resume = await objects.hold('large/');
      expect(await other.delete([hashOf(large)])).toEqual([true]);
      resume();
      await converting;
      expect(await other.stat([hashOf(large)])).toEqual([undefined]);
      await expect.poll(() => namesIn(nodes, 'large/')).toEqual([]);
    }));

  it.each([
    { deleter: 'its own node', isOwn: true },
    { deleter: 'another node', isOwn: false },
  ])('neither vetoes nor undoes an eviction by $deleter that starts during its commit', ({ isOwn }) =>
    withTurningNodes(async (nodes, clock) => {
      const use = noUse;
      const objects = new HeldObjects(nodes.objects);
      const converter = await nodes.start({ ...maintained, objects, use });
      const deleter = isOwn ? converter : await nodes.start({ ...maintained, use });
      const hash = hashOf(large);
      await converter.write(large);
      const converting = compress(converter, large);
      const resume = await objects.hold('log/');
      const deleting = deleter.prepare([hash], { unusedSeconds: 1 }).then(({ commit }) => commit([hash]));
      await Promise.race([deleting, sleep(clock, 10_000)]);
      resume();
      await converting;
      expect(await deleting).toEqual({ deleted: [hash], aborted: [] });
      expect(await (await nodes.start()).stat([hash])).toEqual([undefined]);
      await expect.poll(() => namesIn(nodes, 'large/')).toEqual([]);
    }),
  );

  it('waits for a prepared delete, and does not withdraw the blob from it', () =>
    withTurningNodes(async (nodes, clock) => {
      const [[converter, objects], deleter] = [await startHeld(nodes), await nodes.start()];
      const hash = hashOf(small);
      await converter.write(small);
      const prepared = await deleter.prepare([hash], 'ordered');
      const converting = compress(converter, small);
      const committing = sleep(clock, 5000).then(() => prepared.commit([hash]));
      // A conversion that did not wait would follow the delete.
      void objects.hold('log/').then((resume) => committing.finally(resume));
      expect((await committing).deleted).toEqual([hash]);
      await converting;
      expect(await deleter.stat([hash])).toEqual([undefined]);
    }));

  it('fences off an earlier delete whose outcome is unknown', () =>
    withTurningNodes(async (nodes) => {
      const { kv, state, deliver } = unreliable(nodes.kv);
      const objects = new HeldObjects(nodes.objects);
      const store = await nodes.start({ kv, objects });
      await store.write(small);
      state.fails = true;
      await expect(store.delete([hashOf(small)])).rejects.toThrow();
      const converting = compress(store, small);
      const resume = await objects.hold('log/');
      expect(await deliver()).toBe(false);
      resume();
      await converting;
    }));

  it('leaves a blob standalone that another node has promoted meanwhile, also after a rebuild', () =>
    withTurningNodes(async (nodes) => {
      const [[converter, objects], other] = [await startHeld(nodes), await nodes.start(maintained)];
      await converter.write(large, { collectable: true });
      const converting = compress(converter, large);
      const resume = await objects.hold('log/');
      await other.write(large);
      resume();
      await converting;
      await expect.poll(() => namesIn(nodes, 'large/')).toHaveLength(1);
      const late = await nodes.start();
      const isKept = async (store: BucketStore) => (await store.stat([hashOf(large)], { intent: 'keep' }))[0];
      expect(late.encodings.findStored(hashOf(large))?.encoding).toBe('compressed');
      for (const store of [converter, other, late]) expect(await isKept(store)).toBeDefined();
      expect(await isKept(await rebuildFromNothing(nodes, [converter, other, late]))).toBeDefined();
    }));

  it('that was never committed does not bring back a deleted blob in a rebuild, and is collected', () =>
    withTurningNodes(async (nodes) => {
      const { kv, state } = unreliable(nodes.kv);
      const failing = await nodes.start({ kv, maintenanceIntervalMilliseconds: 2 ** 30 });
      for (const bytes of [small, large]) {
        await failing.write(bytes);
        state.fails = true;
        await expect(compress(failing, bytes)).rejects.toThrow();
        await failing.delete([hashOf(bytes)]);
      }
      await failing.close();
      const snapshot = new Map(nodes.objects);
      const cleaner = await nodes.start();
      await expect.poll(() => cleaner.runMaintenance().then(() => namesIn(nodes, 'large/'))).toEqual([]);
      for (const [name, bytes] of snapshot) nodes.objects.set(name, bytes);
      expect(await (await rebuildFromNothing(nodes, [cleaner])).usage()).toEqual({ blobs: 0, bytes: 0 });
    }));

  it('is no use of the blob, while a write on any node is', () =>
    withTurningNodes(async (nodes) => {
      const wanted: BlobHash[] = [];
      const use = noUse;
      const store = await nodes.start({ use: { ...use, want: (hash) => void wanted.push(hash) } });
      const { uses } = store.encodings;
      uses.tick();
      await (await nodes.start()).write(small);
      await store.stat([hashOf(small)]);
      uses.tick();
      await compress(store, small);
      expect([uses.idleSeconds(hashOf(small)), wanted]).toEqual([1, []]);
      await readBytes(store, hashOf(small));
      expect(uses.idleSeconds(hashOf(small))).toBe(0);
    }));
});

describe('the chunks of a blob', () => {
  const digest = digestBlob(chunked);
  const { hash } = digest;

  it('are needed while any node has its record or an open handle', () =>
    withTurningNodes(async (nodes) => {
      const [writer, reader] = [await nodes.start(), await nodes.start()];
      const { encodings } = writer;
      const manifest = await storeChunks(writer, chunked);
      const needs = () => encodings.needsChunks(hash, manifest.root, encodings.writer);
      const create = () => encodings.storeChunked(digest, manifest, { writer: encodings.writer, creates: true });
      expect([await needs(), await create(), await create(), await needs()]).toEqual([false, true, false, true]);
      const unchunked: BlobHash[] = [];
      encodings.subscribe({ onUnchunked: (blob) => void unchunked.push(blob), onDamaged() {}, onMissedChanges() {} });
      const handle = (await reader.open(hash))!;
      await reader.delete([hash]);
      expect([await needs(), unchunked]).toEqual([true, [hash]]);
      await handle.close();
      await expect.poll(needs).toBe(false);
    }));

  it('are needed while another session that has claimed them is live', () =>
    withTurningNodes(async (nodes) => {
      const [store, peer] = [await nodes.start(), await nodes.start()];
      const needs = () => store.encodings.needsChunks(hash, hash, peer.encodings.writer);
      expect([await needs(), store.encodings.isPeer(peer.encodings.writer)]).toEqual([true, true]);
      expect([store, peer].filter(({ encodings }) => encodings.isCoordinator)).toHaveLength(1);
      await peer.close();
      expect([await needs(), store.encodings.isPeer(peer.encodings.writer)]).toEqual([false, false]);
    }));

  it('are not released while a failed commit can still take effect', () =>
    withTurningNodes(async (nodes) => {
      const { kv, state, deliver } = unreliable(nodes.kv);
      const store = await nodes.start({ kv });
      const { encodings } = store;
      const manifest = await storeChunks(store, chunked);
      state.fails = true;
      const { writer } = encodings;
      await expect(encodings.storeChunked(digest, manifest, { writer, creates: true })).rejects.toThrow();
      expect([await encodings.needsChunks(hash, manifest.root, writer), await deliver()]).toEqual([false, false]);
    }));

  it('cannot be used under the claim of an ended session, whose subscribers stay', () =>
    withTurningNodes(async (nodes) => {
      const store = await nodes.start();
      const { encodings } = store;
      const { writer } = encodings;
      const manifest = await storeChunks(store, chunked);
      const missed = Promise.withResolvers<void>();
      encodings.subscribe({ onUnchunked() {}, onDamaged() {}, onMissedChanges: missed.resolve });
      await nodes.kv.txn({ success: endOfSession(writer) });
      await missed.promise;
      const storing = encodings.storeChunked(digest, manifest, { writer, creates: true });
      await expect(storing).rejects.toMatchObject({ code: 'unavailable' });
    }));

  it.each([{ metadata: 'lost' }, { metadata: 'restored' }])(
    'may be gone when a rebuild of $metadata metadata finds its record, so a later plain copy wins',
    ({ metadata }) =>
      withTurningNodes(async (nodes) => {
        const store = await nodes.start({ maintenanceIntervalMilliseconds: 2 ** 30 });
        await store.write(chunked, { collectable: true });
        await convertToChunks(store, chunked);
        const chunk = hashOf(chunked.subarray(0, chunked.length / 3));
        await store.delete([chunk]);
        const snapshot = await nodes.backUp();
        await store.encodings.reclaim();
        await readBytes(store, hash).catch(() => {});
        await store.write(chunked, { collectable: true });
        await store.close();
        await nodes.restore(metadata === 'lost' ? [] : snapshot);
        const rebuilt = await nodes.start({ adoptsBucket: true });
        await rebuilt.rebuild();
        await expectBlobs(rebuilt, [chunked]);
      }),
  );

  it('must all exist before the orphan scan deletes another copy of it', () =>
    withTurningNodes(async (nodes) => {
      const gone = await nodes.start();
      await gone.write(medium);
      await convertToChunks(gone, medium);
      await gone.delete([hashOf(medium.subarray(0, medium.length / 3))]);
      await gone.close();
      const orphan = `log/${gone.encodings.writer}/99-1`;
      nodes.leave(orphan, [blobItem(medium)]);
      const store = await nodes.start();
      await store.runMaintenance();
      expect(nodes.objects.has(orphan)).toBe(true);
      await storeChunks(store, medium);
      await store.runMaintenance();
      expect(nodes.objects.has(orphan)).toBe(false);
    }));

  it('mark it as damaged on all nodes when one is missing, until it is converted again', () =>
    withTurningNodes(async (nodes) => {
      const [store, other] = [await nodes.start(), await nodes.start()];
      await store.write(chunked);
      await convertToChunks(store, chunked);
      await store.delete([hashOf(chunked.subarray(0, chunked.length / 3))]);
      await expect(readBytes(other, hash)).rejects.toMatchObject({ code: 'corrupt' });
      await expect.poll(() => store.stat([hash])).toEqual([undefined]);
      await convertToChunks(store, chunked);
      expect(await other.stat([hash], { intent: 'keep' })).toEqual([{ size: chunked.length }]);
    }));
});

it('raises the format of a bucket when it opens it, unless it only reads', () =>
  withTurningNodes(async (nodes) => {
    const text = () => Buffer.from(nodes.objects.get('CAIRN')!).toString();
    const first = await nodes.start();
    await first.write(noise);
    await first.close();
    const marked = text();
    expect(marked).toContain('format 2');
    nodes.objects.set('CAIRN', Buffer.from(marked.replace('format 2', 'format 1')));
    await (await nodes.start({ isReader: true })).close();
    expect(text()).toContain('format 1');
    const second = await nodes.start();
    expect([text(), await readBytes(second, hashOf(noise))]).toEqual([marked, Buffer.from(noise)]);
  }));
