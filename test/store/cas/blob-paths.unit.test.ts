import { describe, expect, it } from 'vitest';
import type { Durability } from '../../../src/base/store/blob-store.js';
import { blockCount } from '../../../src/lib/log/block-checksums.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { decodeBlobRecord, largeBlobRecord, type PlacedBlob, rowOf } from '../../../src/store/cas/rows/blob-records.js';
import { isPathKnown } from '../../../src/store/cas/rows/table-slot.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import {
  compressibleBytes,
  cut,
  named,
  noPause,
  openStoreOn,
  storeAsChunks,
  writeChunks,
} from '../../support/content/converted-blobs.js';
import { seededRandom } from '../../support/simulation/random.js';

const blob = named(compressibleBytes(seededRandom(1), 100_000));
const { bytes, digest } = blob;
const { hash } = digest;

const conversions = {
  plain: async () => {},
  compressed: (store: LocalStore) => store.encodings.compress(hash, noPause),
  chunked: (store: LocalStore) => storeAsChunks(store, blob, 60_000),
};

async function contentOf({ fs }: Disk, path: string | undefined): Promise<Uint8Array | undefined> {
  const file = await fs.open(path!, 'read');
  const content = new Uint8Array(2 * bytes.length);
  return file && content.subarray(0, await file.read(content, 0));
}

async function storeWithBlob(durability: Durability, collectable?: true) {
  const disk = emptyDisk(1);
  const store = await openStoreOn(disk, { durability });
  await store.write(bytes, { collectable });
  return { disk, store };
}

describe.each(['disk', 'memory'] as const)("in '%s' durability", (durability) => {
  it.each(Object.entries(conversions))('the path of a %s blob outlasts crashes and conversions', async (_, convert) => {
    const { disk, store } = await storeWithBlob(durability);
    await convert(store);
    await store.compact();
    const [path, same] = await Promise.all([store.paths.keep(hash), store.paths.keep(hash)]);
    expect(same).toBe(path);
    for (let seed = 1; seed <= 8; seed++) {
      const crashed = crashDisk(disk, seed);
      const restarted = await openStoreOn(crashed);
      for (const again of Object.values(conversions)) await again(restarted);
      expect(await contentOf(crashed, path)).toEqual(bytes);
    }
  });
});

it('lets the store replace a file whose path is forgotten', async () => {
  const { disk, store } = await storeWithBlob('disk');
  const path = await store.paths.keep(hash);
  await store.paths.forget(hash);
  expect(await contentOf(disk, path)).toEqual(bytes);
  await conversions.compressed(store);
  expect(await contentOf(disk, path)).toBeUndefined();
});

it('does not make a collectable blob standalone by expanding it', async () => {
  const { store } = await storeWithBlob('disk', true);
  await conversions.compressed(store);
  await store.paths.keep(hash);
  expect(await store.stat([hash], { intent: 'keep' })).toEqual([undefined]);
});

it.each<[string, (store: LocalStore) => Promise<unknown>]>([
  ['an upload', (store) => store.write(bytes)],
  [
    'a splice',
    async (store) => {
      const manifest = await writeChunks(store, cut(bytes, 60_000));
      return store.encodings.storeChunked(digest, manifest, { writer: store.encodings.writer, creates: true });
    },
  ],
])('keeps the path of a collectable blob that %s makes standalone', async (_, promote) => {
  const { disk, store } = await storeWithBlob('disk', true);
  const path = await store.paths.keep(hash);
  await promote(store);
  expect(await store.stat([hash], { intent: 'keep' })).toEqual([{ size: digest.size }]);
  expect(disk.fs.paths().filter((each) => /^\/data\/(large|temp)\//.test(each))).toEqual([path]);
  expect(await store.paths.keep(hash)).toBe(path);
});

it('keeps a standalone blob standalone after a collectable splice, also one that repairs it', async () => {
  const store = await openStoreOn(emptyDisk(1));
  const { encodings } = store;
  const manifest = await writeChunks(store, cut(bytes, 60_000));
  const splice = (collectable?: true) =>
    encodings.storeChunked(digest, manifest, { writer: encodings.writer, creates: true, collectable });
  const isStandalone = async () => (await store.stat([hash], { intent: 'keep' }))[0] !== undefined;
  expect([await splice(true), await isStandalone()]).toEqual([true, false]);
  expect([await splice(), await splice(true), await isStandalone()]).toEqual([true, false, true]);
  await encodings.markChunksLost(hash, manifest.root, new Error('a chunk is lost'));
  expect([await splice(true), await isStandalone()]).toEqual([true, true]);
});

it('has no path for a small or missing blob', async () => {
  const store = await openStoreOn(emptyDisk(1));
  const small = await store.write(bytes.subarray(0, 65_536));
  expect([await store.paths.keep(small.digest.hash), await store.paths.keep(hash)]).toEqual([undefined, undefined]);
});

it('refuses to expand a blob that lacks a chunk, and leaves no file', async () => {
  const { disk, store } = await storeWithBlob('disk');
  await conversions.chunked(store);
  await store.delete([cut(bytes, 60_000)[1]!.digest.hash]);
  await expect(store.paths.keep(hash)).rejects.toMatchObject({ code: 'corrupt' });
  expect(disk.fs.paths().filter((each) => /^\/data\/(large|temp)\//.test(each))).toEqual([]);
});

it.each(['compressed', 'chunked'] as const)('says how much space the path of a %s blob needs', async (form) => {
  const { disk, store } = await storeWithBlob('disk');
  await conversions[form](store);
  const { fs } = disk;
  fs.capacityBytes = 2 ** 30;
  fs.capacityBytes -= fs.freeBytes - bytes.length / 2;
  await expect(store.paths.keep(hash)).rejects.toMatchObject({
    code: 'no_space',
    message: expect.stringContaining(`is ${form}, so its first path needs 97.7 KiB`),
  });
  fs.capacityBytes = 2 ** 30;
  expect(await contentOf(disk, await store.paths.keep(hash))).toEqual(bytes);
});

it('counts the path of a file as known if an older release wrote its record', () => {
  const record = largeBlobRecord(digest, { file: 1, unsynced: false, isMovable: true }, new Uint8Array(0));
  const isKnown = () => {
    const decoded = decodeBlobRecord({ ...record, payloadBytes: 4 * blockCount(digest.size) }) as PlacedBlob;
    return isPathKnown(rowOf(decoded, { segment: 1, offset: 0 }));
  };
  expect(isKnown()).toBe(false);
  // The flags are the last word of the meta. Older releases set none, except in `memory` durability.
  record.meta.fill(0, -4);
  expect(isKnown()).toBe(true);
});
