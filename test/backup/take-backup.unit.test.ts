// Backups of a store that goes on changing, and what comes out of them.

import { expect, it } from 'vitest';
import type { BackupSource } from '../../src/backup/take-backup.js';
import { formatHash, hashesEqual } from '../../src/base/digest.js';
import { CairnError } from '../../src/base/errors.js';
import { buildTree } from '../../src/format/tree/build-tree.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import {
  backUp,
  contentsOf,
  type Original,
  openOriginal,
  openPlaceIn,
  restored,
  restoreInto,
} from '../support/backups.js';
import { seededRandom } from '../support/random.js';
import { file } from '../support/trees.js';

const present = async () => {};

/** A file with two versions, a tree, a pin, a numbered file, and a blob of its own. */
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

it('brings back all blobs, and all names with their versions', async () => {
  const original = await openOriginal();
  await fill(original);
  const place = await openPlaceIn();
  const { taken, losses } = await backUp(original, place);
  expect([taken.version, taken.host, losses]).toEqual([1, 'here', []]);
  expect(await restored(place)).toEqual(await contentsOf(original.plain, original.kv));
});

it('has what was there when it began, also if that is deleted while it copies', async () => {
  const original = await openOriginal();
  const fileId = await fill(original);
  const before = await contentsOf(original.plain, original.kv);
  const place = await openPlaceIn();
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async *list(options) {
      await original.pins.remove('release').catch(() => {});
      await original.files.delete(fileId).catch(() => {});
      await original.collector.collectAll();
      yield* source.list(options);
    },
  });
  const { losses } = await backUp(original, place, { adapt });
  expect(losses).toEqual([]);
  expect(await restored(place)).toEqual(before);
  await original.collector.collectAll();
  expect((await original.plain.usage()).blobs).toBeLessThan(before.blobs.length);
});

it('begins anew when the server was restarted meanwhile, and may have collected something', async () => {
  const original = await openOriginal();
  const fileId = await fill(original);
  const place = await openPlaceIn();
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
        await original.files.delete(fileId);
        await original.collector.collectAll();
      }
      yield* source.list(options);
    },
  });
  const { taken, losses } = await backUp(original, place, { adapt });
  expect([taken.version, losses]).toEqual([1, []]);
  expect(await restored(place)).toEqual(await contentsOf(original.plain, original.kv));
  const always = (source: BackupSource): BackupSource => ({
    ...source,
    async holdAll(onLost) {
      onLost();
      return source.holdAll(onLost);
    },
  });
  await expect(backUp(original, place, { adapt: always })).rejects.toMatchObject({ code: 'unavailable' });
});

it('leaves out parts that are stored while it copies, and that nothing needs yet', async () => {
  const original = await openOriginal();
  await fill(original);
  const before = await contentsOf(original.plain, original.kv);
  const place = await openPlaceIn();
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async *list(options) {
      if (!options.collectableOnly) await original.plain.write(Buffer.from('on its way'), { collectable: true });
      yield* source.list(options);
    },
  });
  await backUp(original, place, { adapt });
  expect(await restored(place)).toEqual(before);
});

it('brings everything back where all files were deleted', async () => {
  const original = await openOriginal();
  const { fileId } = await original.files.upload('film', seededRandom(1).bytes(30_000));
  const before = await contentsOf(original.plain, original.kv);
  const place = await openPlaceIn();
  await backUp(original, place);
  await original.files.delete(fileId);
  await original.collector.collectAll();
  expect(await restoreInto(original, place)).toEqual(before);
});

it('copies only what is new, and lets go what only removed backups need', async () => {
  const original = await openOriginal();
  const place = await openPlaceIn();
  const fileId = await fill(original);
  const first = await backUp(original, place);
  const wasThere = await contentsOf(original.plain, original.kv);
  expect((await backUp(original, place)).copiedBytes).toBe(0);
  await original.pins.remove('release');
  await original.files.delete(fileId);
  await original.collector.collectAll();
  await original.store.write(Buffer.from('new'));
  const last = await backUp(original, place);
  expect(first.copiedBytes).toBeGreaterThan(30_000);
  expect(last.copiedBytes).toBe(3);
  expect(await restored(place, '1')).toEqual(wasThere);

  const versions = async () => {
    const found: number[] = [];
    for await (const { version } of place.list()) found.push(version);
    return found;
  };
  expect(await versions()).toEqual([3, 2, 1]);
  const { bytes } = await place.store.usage();
  // With the next one there will be three.
  expect(await place.makeSpace({ last: 3 })).toBe(1);
  expect(await versions()).toEqual([3, 2]);
  expect(await place.prune({ last: 1 })).toBe(1);
  expect(await place.makeSpace({ last: 1 })).toBe(0);
  expect(await versions()).toEqual([3]);
  expect((await place.store.usage()).bytes).toBeLessThan(bytes - 30_000);
  expect(await restored(place)).toEqual(await contentsOf(original.plain, original.kv));
});

it('leaves earlier backups whole when it is broken off, and then goes on', async () => {
  const original = await openOriginal();
  const place = await openPlaceIn();
  await fill(original);
  await backUp(original, place);
  const before = await contentsOf(original.plain, original.kv);
  const random = seededRandom(2);
  for (let i = 0; i < 5; i++) await original.store.write(random.bytes(2_000_000));
  let reads = 0;
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    readSmall(digests) {
      if (reads++ === 3) throw new CairnError('unavailable', 'the server is gone');
      return source.readSmall(digests);
    },
  });
  await expect(backUp(original, place, { adapt })).rejects.toMatchObject({ code: 'unavailable' });
  expect(await restored(place)).toEqual(before);
  expect((await backUp(original, place)).copiedBytes).toBeLessThan(10_000_000);
  expect(await restored(place)).toEqual(await contentsOf(original.plain, original.kv));
});

it('says what the server has lost, and backs up everything else', async () => {
  const original = await openOriginal();
  await fill(original);
  const [missing, damaged] = ['in the tree', 'alone'].map((text) => digestBlob(Buffer.from(text)).hash);
  await original.plain.delete([missing!]);
  const place = await openPlaceIn();
  const adapt = (source: BackupSource): BackupSource => ({
    ...source,
    async readSmall(digests) {
      if (!digests.some(({ hash }) => hashesEqual(hash, damaged!))) return source.readSmall(digests);
      throw new CairnError('corrupt', 'a blob is damaged');
    },
  });
  const { losses } = await backUp(original, place, { adapt });
  expect(losses).toEqual([
    expect.stringContaining(`cannot read it: ${formatHash(damaged!)}`),
    expect.stringContaining('"a" of the tree "docs@1" is not backed up as a whole'),
  ]);
  await original.plain.delete([damaged!]);
  expect(await restored(place)).toEqual(await contentsOf(original.plain, original.kv));
});

it('refuses a place that has something else', async () => {
  const [original, other] = [await openOriginal(), await openOriginal()];
  await fill(other);
  const { plain: store, kv } = other;
  const close = async () => {};
  await expect(openPlaceIn({ store, kv, compact: close, close })).rejects.toMatchObject({
    code: 'failed_precondition',
  });
  const place = await openPlaceIn();
  await backUp(other, place);
  await expect(backUp(original, place)).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('keeps its copy of a blob that the server has found damaged, until the blob is deleted', async () => {
  const original = await openOriginal();
  await fill(original);
  const place = await openPlaceIn();
  await backUp(original, place);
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
    const { losses } = await backUp(original, place, { adapt });
    expect(losses).toEqual([expect.stringContaining(`damaged on the server: ${formatHash(blobs[0]!.hash)}`)]);
    await place.prune({ last: 1 });
    expect(await restored(place)).toEqual(before);
  }
  await backUp(original, place);
  expect((await restored(place)).blobs).toHaveLength(before.blobs.length - 1);
});
