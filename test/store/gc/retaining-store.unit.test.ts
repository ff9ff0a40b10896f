// Blobs that files, uploads and named trees reference are not deleted. Uses the real services over in-memory stores.

import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { type BlobHash, formatHash, hashesEqual, hashKey } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { DeletionEpoch } from '../../../src/store/gc/deletion-epoch.js';
import { deletionTriesCountMax } from '../../../src/store/gc/explicit-deletes.js';
import { RetainingStore } from '../../../src/store/gc/retaining-store.js';
import type { Root } from '../../../src/store/gc/root.js';
import type { SharedBlobs } from '../../../src/store/gc/shared-blobs.js';
import { file, sorted } from '../../support/content/trees.js';
import { streamOf } from '../../support/servers/file-service.js';
import { openMemoryKv, openRetained } from '../../support/servers/retained.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { noRetentionHooks } from '../../support/stores/no-hooks.js';
import { trusted } from '../../support/stores/trusted.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';

const bytes = seededRandom(5).bytes(20_000);
const hashOf = (content: string) => digestBlob(Buffer.from(content)).hash;
const here = async () => {};
const messageOf = (deleting: Promise<unknown>) =>
  deleting.then(
    () => 'deleted',
    (error) => `${error.code}: ${error.message}`,
  );

/** Stores a tree of small files whose contents are their paths. */
async function planted({ plain }: { readonly plain: MemoryStore }, paths: readonly string[]): Promise<BlobHash> {
  for (const path of paths) await plain.write(Buffer.from(path));
  const items = sorted(paths.map((path) => file(path)));
  return (await buildTree(items, async (_, node) => void (await plain.write(node)))).digest.hash;
}

it('keeps every blob of a file until the file is deleted', async () => {
  const { plain, store, files } = await openRetained();
  const stored = await files.upload('film', bytes);
  const reachability = await plain.list({ limit: 1000 });
  expect(reachability.length).toBe(stored.chunkCount + 1);
  const loose = (await plain.write(Buffer.from('loose'))).digest.hash;
  for (const { hash } of reachability) {
    expect(await messageOf(store.delete([loose, hash]))).toBe(
      `failed_precondition: ${formatHash(hash)} is referenced by version 1 of the file "film": use force to delete it`,
    );
  }
  const all = reachability.map(({ hash }) => hash);
  expect(await messageOf(store.delete(all))).toContain(`, and ${all.length - 1} more of these blobs are referenced`);
  expect((await plain.usage()).blobs).toBe(reachability.length + 1);
  expect(await store.delete([loose, hashOf('absent'), hashOf('')])).toEqual([true, false, false]);
  await files.delete(stored.fileId);
  expect(await store.delete(all)).toEqual(all.map(() => true));
});

it('deletes only collectable blobs with collectableOnly', async () => {
  const { plain, store } = await openRetained();
  await plain.write(Buffer.from('part'), { collectable: true });
  await plain.write(Buffer.from('own'));
  expect(await store.delete([hashOf('part'), hashOf('own')], { collectableOnly: true })).toEqual([true, false]);
});

it('keeps the blobs of an earlier version unless the delete is forced', async () => {
  const { store, files } = await openRetained();
  await files.upload('film', Buffer.from('first'));
  await files.upload('film', Buffer.from('second'));
  expect(await messageOf(store.delete([hashOf('first')]))).toContain('version 1 of the file "film"');
  expect(await store.delete([hashOf('first')], { force: true })).toEqual([true]);
  expect(await store.delete([hashOf('first')])).toEqual([false]);
  expect(await messageOf(store.delete([hashOf('second')]))).toContain('version 2');
});

it('a dry run reports why a delete would fail, and deletes nothing', async () => {
  const { plain, store, files } = await openRetained();
  await files.upload('film', Buffer.from('first'));
  const loose = (await plain.write(Buffer.from('loose'))).digest.hash;
  const before = await plain.usage();
  expect(await messageOf(store.refuseDeletion([loose, hashOf('first')]))).toContain('by version 1 of the file "film"');
  const asked = store.refuseDeletion([loose]);
  const deleted = store.delete([hashOf('absent')]);
  expect([await asked, await deleted, await plain.usage()]).toEqual([undefined, [false], before]);
});

it('keeps the chunks that an upload has received', async () => {
  const { plain, store, uploads } = await openRetained();
  const { uploadId } = await uploads.create('film', bytes.length);
  await uploads.append(uploadId, 0, streamOf([bytes.subarray(0, 15_000)]));
  const [first] = await plain.list({ limit: 1 });
  expect(await messageOf(store.delete([first!.hash]))).toContain(`by the upload ${uploadId} of "film"`);
  await uploads.append(uploadId, 15_000, streamOf([bytes.subarray(15_000)]));
  const stored = await uploads.complete(uploadId);
  expect(await messageOf(store.delete([first!.hash]))).toContain('version 1 of the file "film"');
  expect(stored.size).toBe(bytes.length);
});

it("keeps every version of a named tree, and reports a blob's path in it", async () => {
  const world = await openRetained();
  const { plain, store, names } = world;
  const paths = Array.from({ length: 300 }, (_, i) => `photos/${i}`);
  const [old, young] = [await planted(world, [...paths, 'old']), await planted(world, [...paths, 'young'])];
  const unnamed = await planted(world, ['unnamed']);
  for (const tree of [old, young])
    await names.set({ name: 'album', tree, host: '', itemCount: 301, fileBytes: 0 }, here);
  expect(await messageOf(store.delete([hashOf('old')]))).toContain('is referenced by "old" of the tree "album@1":');
  expect(await messageOf(store.delete([hashOf('photos/7')]))).toContain('by "photos/7" of the tree "album@2":');
  expect(await messageOf(store.delete([old]))).toContain('by the tree "album@1":');
  expect(await store.delete([unnamed, hashOf('unnamed')])).toEqual([true, true]);
  for (const { hash } of await plain.list({ limit: 1000 })) {
    expect(await messageOf(store.delete([hash]))).toContain('failed_precondition');
  }
  await names.remove('album@1');
  expect(await store.delete([hashOf('old'), old])).toEqual([true, true]);
  expect(await messageOf(store.delete([hashOf('photos/7')]))).toContain('album@2');
});

it('is not misled by a file with the same bytes as a tree node', async () => {
  const world = await openRetained();
  const { plain, store, names } = world;
  const inner = await planted(
    world,
    Array.from({ length: 200 }, (_, i) => `${i}`),
  );
  // A file of one tree has the bytes of the next tree's root.
  const { digest } = (await plain.open(inner))!;
  const outer = await buildTree([{ ...file('node'), digest }], async (_, node) => void (await plain.write(node)));
  for (const tree of [outer.digest.hash, inner]) {
    await names.set({ name: 'nested', tree, host: '', itemCount: 1, fileBytes: 0 }, here);
  }
  expect(await messageOf(store.delete([hashOf('117')]))).toContain('"117" of the tree "nested@2"');
});

it('does not commit a root whose blob was deleted after it was checked', async () => {
  const world = await openRetained();
  const { store, files, names } = world;
  await store.write(Buffer.from('shared'));
  const write = store.write.bind(store);
  // The chunk exists, so the upload does not write it. It is then deleted.
  store.write = async (...asked) => {
    const written = await write(...asked);
    if (!hashesEqual(written.digest.hash, hashOf('shared'))) return written;
    store.write = write;
    expect(await store.delete([hashOf('shared')])).toEqual([true]);
    return written;
  };
  await expect(files.upload('film', Buffer.from('shared'))).rejects.toMatchObject({ code: 'conflict' });
  expect(await files.findByName('film')).toBeUndefined();
  await files.upload('film', Buffer.from('shared'));

  const tree = await planted(world, ['a', 'b']);
  let looks = 0;
  const check = async () => {
    looks += 1;
    const [stat] = await store.stat([hashOf('a')]);
    if (stat === undefined) throw new Error('torn');
    if (looks === 1) await store.delete([hashOf('a')]);
  };
  await expect(names.set({ name: 'docs', tree, host: '', itemCount: 2, fileBytes: 2 }, check)).rejects.toThrow('torn');
  expect([looks, await names.count()]).toEqual([2, 0]);
});

it('checks reachability again behind the barrier', async () => {
  const plain = new MemoryStore();
  const { hash } = (await plain.write(Buffer.from('shared'))).digest;
  const root: Root = { mark: async () => true, label: async () => ({ kind: 'pin', name: 'the root' }) };
  const roots = new Map<string, Root>();
  const store: RetainingStore = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    clock: systemClock,
    kv: await openMemoryKv(),
    reachability: {
      async find() {
        const found = new Map(roots);
        // After the first check.
        if (roots.size === 0) await store.commitRoot(here, async () => void roots.set(hashKey(hash), root));
        return found;
      },
      findUnreachable: async (blobs) => [...blobs],
    },
  });
  expect(await messageOf(store.delete([hash]))).toContain('referenced by the pin "the root"');
});

it('waits for a commit in flight, and blocks later ones', async () => {
  const { store, files } = await openRetained();
  const order: string[] = [];
  let finish = () => {};
  const commitRoot = store.commitRoot(here, async () => {
    await new Promise<void>((resolve) => {
      finish = resolve;
    });
    await files.counts();
    order.push('stored');
  });
  await store.write(Buffer.from('loose'));
  const deleting = store.delete([hashOf('loose')]).then(() => order.push('deleted'));
  // Once the delete is waiting.
  await settle();
  const later = store.commitRoot(here, async () => void order.push('stored later'));
  finish();
  await Promise.all([commitRoot, deleting, later]);
  expect(order).toEqual(['stored', 'deleted', 'stored later']);
});

it('refreshes its marks before the metadata history is compacted', async () => {
  const clock = new ManualClock();
  const { kv, store } = await openRetained({ clock });
  await store.delete([hashOf('absent')]);
  const watch = kv.watch.bind(kv);
  let watched = 0;
  kv.watch = (...args) => {
    watched += 1;
    return watch(...args);
  };
  for (let round = 1; round <= 3; round++) {
    await kv.txn({ success: [{ kind: 'put', key: Buffer.from('other'), value: Buffer.from('') }] });
    clock.advance(metadataLimits.kvHistoryMilliseconds / 2);
    await expect.poll(() => watched).toBe(round);
    await expect.poll(() => clock.waiting).toBe(1);
  }
  await store.close();
  expect(clock.waiting).toBe(0);
});

it('a sweep checks reachability again behind the barrier', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes, { collectable: true });
  // A file that references the blob is committed between the two checks.
  const looks = [[digest.hash], []];
  const reachability = { find: async () => new Map(), findUnreachable: async () => looks.shift() ?? [] };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
  });
  expect(await store.sweep([digest.hash])).toEqual([]);
  expect(await plain.stat([digest.hash])).toEqual([{ size: bytes.length }]);
});

it('keeps the blobs of an upload that finishes during the root scan', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes, { collectable: true });
  let looks = 0;
  const reachability = {
    find: async () => new Map(),
    async findUnreachable(parts: readonly BlobHash[]) {
      looks += 1;
      // The root is committed, but too late for this check.
      if (looks === 2) release();
      return [...parts];
    },
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
  });
  const release = store.hold({
    async mark(marks) {
      // The upload reaches the blob after the first check.
      if (looks === 2) marks.add(digest.hash);
      return true;
    },
  });
  expect(await store.sweep([digest.hash])).toEqual([]);
});

it("rechecks a root's blobs when another server deletes, and vetoes its deletes if necessary", async () => {
  const plain = new MemoryStore();
  const kv = await openMemoryKv();
  const release: string[] = [];
  const reachability = {
    find: async () => new Map(),
    findUnreachable: async (parts: readonly BlobHash[]) => [...parts],
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv,
    onReleased(referrer) {
      void referrer.mark({ enter: () => true, add: (blob) => void release.push(formatHash(blob)) });
    },
  });
  const collectable = hashOf('part');
  const held: number[] = [];
  const elsewhere = new DeletionEpoch(kv);
  const stored = store.commitRoot(
    async () => {
      held.push((await store.findHeld([collectable])).length);
      // Other servers delete continuously unless they are vetoed.
      if (held.at(-1) === 0) await elsewhere.advance();
    },
    (writer) => writer.txn({ success: [{ kind: 'put', key: Buffer.from('root'), value: collectable }] }),
  );
  expect(await stored).toMatchObject({ succeeded: true });
  expect(held).toEqual([0, 0, 1]);
  expect(await store.findHeld([collectable])).toEqual([]);
  expect(release).toEqual([formatHash(collectable)]);
});

it('a refused delete does not affect the others in its batch', async () => {
  const plain = new MemoryStore();
  const [silent, refused, free] = await Promise.all(
    ['silent', 'refused', 'free'].map(async (text) => (await plain.write(Buffer.from(text))).digest.hash),
  );
  const stat = plain.stat.bind(plain);
  const failure = new CairnError('unavailable', 'no replica responds');
  plain.stat = async (hashes, options) => {
    if (hashes.includes(silent!)) throw failure;
    return stat(hashes, options);
  };
  const reachability = {
    find: async () => new Map(),
    findUnreachable: async (parts: readonly BlobHash[]) => [...parts],
  };
  const ended: (readonly BlobHash[])[] = [];
  const shared = {
    preparesExplicitDeletes: true,
    prepare: async (blobs: readonly BlobHash[]) => ({
      blobs: blobs.filter((blob) => blob !== refused),
      refused: new Map([[hashKey(refused!), new CairnError('too_few_replicas', 'one of three')]]),
      async commit(unreachable: readonly BlobHash[]) {
        ended.push(unreachable);
        return { deleted: unreachable, aborted: [] };
      },
    }),
  };
  const kv = await openMemoryKv();
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv,
    shared: () => shared,
  });
  // The first request runs alone, and the others form a batch.
  const deletions = [[hashOf('absent')], [silent!], [free!, refused!], [free!]].map((hashes) => store.delete(hashes));
  const outcomes = await Promise.all(deletions.map((deletion) => deletion.catch(({ code }) => code)));
  expect(outcomes).toEqual([[true], 'unavailable', 'too_few_replicas', [true]]);
  expect(ended.at(-1)).toEqual([free]);
});

it('retries the delete of a blob that is written again, up to a limit', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes);
  const reachability = { find: async () => new Map(), findUnreachable: async () => [] };
  let abortedCount = 1;
  const prepare = async (blobs: readonly BlobHash[]) => ({
    blobs,
    async commit(unreachable: readonly BlobHash[]) {
      return abortedCount-- > 0 ? { deleted: [], aborted: unreachable } : { deleted: unreachable, aborted: [] };
    },
  });
  const shared = () => ({ preparesExplicitDeletes: true, prepare });
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
    shared,
  });
  expect(await store.delete([digest.hash])).toEqual([true]);
  abortedCount = deletionTriesCountMax;
  await expect(store.delete([digest.hash])).rejects.toMatchObject({ code: 'conflict' });
});

it('uses the two-phase delete if replication begins during the reachability check', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes);
  const prepared: number[] = [];
  const theirs: SharedBlobs = {
    preparesExplicitDeletes: true,
    async prepare(blobs) {
      prepared.push(blobs.length);
      return { blobs, commit: async (unreachable) => ({ deleted: unreachable, aborted: [] }) };
    },
  };
  let shared: SharedBlobs | undefined;
  const reachability = {
    async find() {
      shared = theirs;
      return new Map();
    },
    findUnreachable: async () => [],
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
    shared: () => shared,
  });
  expect(await store.delete([digest.hash])).toEqual([true]);
  expect(prepared).toEqual([1]);
});

it('prepares no delete of blobs whose replicas are known to be unreachable', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes);
  const reachability = {
    find: () => Promise.reject(new Error('the metadata was asked')),
    findUnreachable: async () => [],
  };
  const refusals = (blobs: readonly BlobHash[]) =>
    new Map(blobs.map((blob) => [hashKey(blob), new CairnError('too_few_replicas', 'one of three')]));
  const prepare = () => Promise.reject(new Error('a deletion was begun'));
  const shared = () => ({ preparesExplicitDeletes: true, refusals, prepare });
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
    shared,
  });
  await expect(store.delete([digest.hash])).rejects.toMatchObject({ code: 'too_few_replicas' });
});

it('a sweep deletes nothing if replication begins during the reachability check', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes, { collectable: true });
  let shared: SharedBlobs | undefined;
  const prepare = () => Promise.reject(new Error('a deletion was begun'));
  const reachability = {
    find: async () => new Map(),
    async findUnreachable(parts: readonly BlobHash[]) {
      shared = { preparesExplicitDeletes: true, prepare };
      return [...parts];
    },
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
    shared: () => shared,
  });
  expect(await store.sweep([digest.hash])).toEqual([]);
  expect(await plain.stat([digest.hash])).toEqual([{ size: bytes.length }]);
});

it('a lookup of a blob that is being swept waits for the outcome', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes, { collectable: true });
  const order: string[] = [];
  const remove = plain.delete.bind(plain);
  plain.delete = async (...args) => {
    stats.push(store.stat([digest.hash]).then(([stat]) => order.push(stat === undefined ? 'absent' : 'present')));
    await settle();
    order.push('deleted');
    return remove(...args);
  };
  const stats: Promise<unknown>[] = [];
  const reachability = {
    find: async () => new Map(),
    findUnreachable: async (parts: readonly BlobHash[]) => [...parts],
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
  });
  expect(await store.sweep([digest.hash])).toEqual([digest.hash]);
  await Promise.all(stats);
  expect(order).toEqual(['deleted', 'absent']);
});

it('a write of a blob that is being swept stores it again', async () => {
  const plain = new MemoryStore();
  const { digest } = await plain.write(bytes, { collectable: true });
  const reachability = {
    find: async () => new Map(),
    findUnreachable: async (parts: readonly BlobHash[]) => [...parts],
  };
  const store = new RetainingStore({
    ...noRetentionHooks,
    trust: trusted,
    store: plain,
    reachability,
    clock: new ManualClock(),
    kv: await openMemoryKv(),
  });
  for (const write of [
    () => store.write(bytes, { expect: digest, collectable: true }),
    () => store.writeMany([{ digest, bytes }], { collectable: true }),
  ]) {
    let writing: Promise<unknown> | undefined;
    const remove = plain.delete.bind(plain);
    plain.delete = async (...args) => {
      writing = write();
      await settle();
      return remove(...args);
    };
    expect(await store.sweep([digest.hash])).toEqual([digest.hash]);
    await writing;
    plain.delete = remove;
    expect(await plain.stat([digest.hash])).toEqual([{ size: bytes.length }]);
  }
});
