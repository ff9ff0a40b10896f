// Backup and restore of a store that changes during the backup.

import { expect, it } from 'vitest';
import type { BackupSource } from '../../src/backup/take-backup.js';
import { formatHash, hashesEqual } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { buildTree } from '../../src/format/tree/build-tree.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { encodeAlias, encodeTarget } from '../../src/names/cache-key/target.js';
import { file } from '../support/content/trees.js';
import { seededRandom } from '../support/simulation/random.js';
import {
  backUp,
  contentsOf,
  type Original,
  openOriginal,
  openRepositoryIn,
  restored,
  restoreInto,
} from '../support/stores/backups.js';

const present = async () => {};

/** Stores a file with two versions, a tree, a pin, a numbered file and a standalone blob. */
async function fill({ files, names, pins, numbered, store, plain }: Original) {
  const film = seededRandom(1).bytes(30_000);
  await files.upload('film', film);
  const { fileId, manifest } = await files.upload('film', film.subarray(5000));
  await pins.add({ name: 'release', blob: manifest, kind: 'file' }, present);
  await store.write(Buffer.from('alone'));
  await plain.write(Buffer.from('in the tree'), { collectable: true });
  const nodes: Promise<unknown>[] = [];
  const items = [file('a', 'in the tree'), file('b', '')];
  const { digest } = await buildTree(items, (_, bytes) => void nodes.push(plain.write(bytes, { collectable: true })));
  await Promise.all(nodes);
  await names.set({ name: 'docs', tree: digest.hash, host: '', itemCount: 2, fileBytes: 11 }, present);
  await numbered.write(7n, undefined, Buffer.from('block'));
  return fileId;
}

it('restores all blobs, names and versions', async () => {
  const original = await openOriginal();
  await fill(original);
  const repository = await openRepositoryIn();
  const { taken, losses } = await backUp(original, repository);
  expect([taken.version, taken.host, losses]).toEqual([1, 'here', []]);
  expect(await restored(repository)).toEqual(await contentsOf(original.plain, original.kv));
});

it('includes data that is deleted during the backup', async () => {
  const original = await openOriginal();
  const fileId = await fill(original);
  const before = await contentsOf(original.plain, original.kv);
  const repository = await openRepositoryIn();
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async *list(options) {
      await original.pins.remove('release').catch(() => {});
      await original.files.delete(fileId, { purges: true }).catch(() => {});
      await original.collector.collectAll();
      yield* source.list(options);
    },
  });
  const { losses } = await backUp(original, repository, { adapt });
  expect(losses).toEqual([]);
  expect(await restored(repository)).toEqual(before);
  await original.collector.collectAll();
  expect((await original.plain.usage()).blobs).toBeLessThan(before.blobs.length);
});

it('starts over if a server restart has ended the GC hold', async () => {
  const original = await openOriginal();
  const fileId = await fill(original);
  const repository = await openRepositoryIn();
  let restarts = 0;
  let restart = () => {};
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async holdAll(onLost) {
      const release = await source.holdAll(() => {});
      restart = () => {
        release();
        onLost();
      };
      return release;
    },
    async *list(options) {
      if (restarts++ === 0) {
        restart();
        await original.pins.remove('release');
        await original.files.delete(fileId, { purges: true });
        await original.collector.collectAll();
      }
      yield* source.list(options);
    },
  });
  const { taken, losses } = await backUp(original, repository, { adapt });
  expect([taken.version, losses]).toEqual([1, []]);
  expect(await restored(repository)).toEqual(await contentsOf(original.plain, original.kv));
  const always = (source: BackupSource): BackupSource => ({
    ...source,
    async holdAll(onLost) {
      onLost();
      return source.holdAll(onLost);
    },
  });
  // A backup of an unchanged server would need no hold.
  await original.store.write(Buffer.from('a change'));
  await expect(backUp(original, repository, { adapt: always })).rejects.toMatchObject({ code: 'unavailable' });
});

it('omits unreferenced collectable blobs that are stored during the backup', async () => {
  const original = await openOriginal();
  await fill(original);
  const before = await contentsOf(original.plain, original.kv);
  const repository = await openRepositoryIn();
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async *list(options) {
      if (!options.collectableOnly) await original.plain.write(Buffer.from('on its way'), { collectable: true });
      yield* source.list(options);
    },
  });
  await backUp(original, repository, { adapt });
  expect(await restored(repository)).toEqual(before);
});

it('restores into a store whose files were all deleted', async () => {
  const original = await openOriginal();
  const { fileId } = await original.files.upload('film', seededRandom(1).bytes(30_000));
  const before = await contentsOf(original.plain, original.kv);
  const repository = await openRepositoryIn();
  await backUp(original, repository);
  await original.files.delete(fileId, { purges: true });
  await original.collector.collectAll();
  expect(await restoreInto(original, repository)).toEqual(before);
});

it('copies only new blobs, and deletes those that only pruned snapshots reference', async () => {
  const original = await openOriginal();
  const repository = await openRepositoryIn();
  const fileId = await fill(original);
  const first = await backUp(original, repository);
  const wasThere = await contentsOf(original.plain, original.kv);
  expect((await backUp(original, repository)).copiedBytes).toBe(0);
  await original.pins.remove('release');
  await original.files.delete(fileId, { purges: true });
  await original.collector.collectAll();
  await original.store.write(Buffer.from('new'));
  const last = await backUp(original, repository);
  expect(first.copiedBytes).toBeGreaterThan(30_000);
  expect(last.copiedBytes).toBe(3);
  expect(await restored(repository, '1')).toEqual(wasThere);

  const versions = async () => {
    const found: number[] = [];
    for await (const { version } of repository.list()) found.push(version);
    return found;
  };
  expect(await versions()).toEqual([3, 2, 1]);
  const { bytes } = await repository.store.usage();
  // The next backup will be the third.
  expect(await repository.makeSpace({ last: 3 })).toBe(1);
  expect(await versions()).toEqual([3, 2]);
  expect(await repository.prune({ last: 1 })).toBe(1);
  expect(await repository.makeSpace({ last: 1 })).toBe(0);
  expect(await versions()).toEqual([3]);
  expect((await repository.store.usage()).bytes).toBeLessThan(bytes - 30_000);
  expect(await restored(repository)).toEqual(await contentsOf(original.plain, original.kv));
});

it('leaves earlier snapshots intact when interrupted, and resumes', async () => {
  const original = await openOriginal();
  const repository = await openRepositoryIn();
  await fill(original);
  await backUp(original, repository);
  const before = await contentsOf(original.plain, original.kv);
  const random = seededRandom(2);
  for (let i = 0; i < 5; i++) await original.store.write(random.bytes(2_000_000));
  let reads = 0;
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    read(digest) {
      if (reads++ === 3) throw new CairnError('unavailable', 'the server is gone');
      return source.read(digest);
    },
  });
  await expect(backUp(original, repository, { adapt })).rejects.toMatchObject({ code: 'unavailable' });
  expect(await restored(repository)).toEqual(before);
  expect((await backUp(original, repository)).copiedBytes).toBeLessThan(10_000_000);
  expect(await restored(repository)).toEqual(await contentsOf(original.plain, original.kv));
});

it('reports what the server has lost, and backs up everything else', async () => {
  const original = await openOriginal();
  await fill(original);
  const [missing, damaged] = ['in the tree', 'alone'].map((text) => digestBlob(Buffer.from(text)).hash);
  await original.plain.delete([missing!]);
  const repository = await openRepositoryIn();
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async readSmall(digests) {
      if (!digests.some(({ hash }) => hashesEqual(hash, damaged!))) return source.readSmall(digests);
      throw new CairnError('corrupt', 'a blob is damaged');
    },
  });
  const { losses } = await backUp(original, repository, { adapt });
  expect(losses).toEqual([
    expect.stringContaining(`cannot read it: ${formatHash(damaged!)}`),
    expect.stringContaining('"a" of the tree "docs@1" is only partly backed up'),
  ]);
  await original.plain.delete([damaged!]);
  expect(await restored(repository)).toEqual(await contentsOf(original.plain, original.kv));
});

it.each([
  { cause: 'is damaged', code: 'corrupt', alias: encodeAlias, lossesCount: 0 },
  { cause: 'meets a disk error', code: 'storage', alias: encodeAlias, lossesCount: 1 },
  { cause: 'is damaged, and may be a git-lfs object of 0.2.0', code: 'corrupt', alias: encodeTarget, lossesCount: 1 },
] as const)(
  'reports $lossesCount losses if an unnamed blob of a cache $cause',
  async ({ code, alias, lossesCount }) => {
    const original = await openOriginal();
    const { digest } = await original.store.write(Buffer.from('an output'));
    const adapt = (source: BackupSource): BackupSource => ({
      ...source,
      isCache: async () => true,
      readSmall: () => Promise.reject(new CairnError(code, 'the read failed')),
      async *keyRecords() {
        yield { key: digest.hash, value: alias(digest) };
      },
    });
    expect((await backUp(original, await openRepositoryIn(), { adapt })).losses).toHaveLength(lossesCount);
  },
);

it('rejects a repository that holds other data', async () => {
  const [original, other] = [await openOriginal(), await openOriginal()];
  await fill(other);
  const { plain: store, kv } = other;
  const close = async () => {};
  await expect(openRepositoryIn({ store, kv, compact: close, close })).rejects.toMatchObject({
    code: 'failed_precondition',
  });
  const repository = await openRepositoryIn();
  await backUp(other, repository);
  await expect(backUp(original, repository)).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('keeps its copy of a blob that the server has found damaged, until the blob is deleted', async () => {
  const original = await openOriginal();
  await fill(original);
  const repository = await openRepositoryIn();
  await backUp(original, repository);
  const before = await contentsOf(original.plain, original.kv);
  const blobs = ['alone', 'in the tree'].map((text) => digestBlob(Buffer.from(text)));
  await original.plain.delete(blobs.map(({ hash }) => hash));
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async *damaged() {
      yield* blobs;
    },
  });
  for (let night = 0; night < 2; night++) {
    const { losses } = await backUp(original, repository, { adapt });
    expect(losses).toEqual([expect.stringContaining(`damaged on the server: ${formatHash(blobs[0]!.hash)}`)]);
    await repository.prune({ last: 1 });
    expect(await restored(repository)).toEqual(before);
  }
  await backUp(original, repository);
  expect((await restored(repository)).blobs).toHaveLength(before.blobs.length - 1);
});
