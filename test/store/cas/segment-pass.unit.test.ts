// The pass that compacts and compresses a segment, on a simulated disk.

import { expect, it, onTestFinished } from 'vitest';
import type { NamedBlob } from '../../../src/base/store/blob-store.js';
import { kib, mib } from '../../../src/base/units.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { damage } from '../../fault/damage.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import {
  compressibleBytes,
  compressSegments,
  named,
  noPause,
  openStoreOn,
  readBlob,
} from '../../support/content/converted-blobs.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const texts = Array.from({ length: 40 }, () => named(compressibleBytes(random, 100 * kib)));
const noise = Array.from({ length: 40 }, () => named(random.bytes(100 * kib)));
const hashesOf = (blobs: readonly NamedBlob[]) => blobs.map(({ digest }) => digest.hash);
const formsOf = (store: LocalStore, blobs: readonly NamedBlob[]) =>
  new Set(hashesOf(blobs).map((hash) => store.encodings.findStored(hash)?.encoding ?? 'plain'));
const segmentsOf = ({ fs }: Disk) => fs.paths().filter((path) => path.endsWith('.log'));

async function storeWith(blobs: readonly NamedBlob[], options: Parameters<typeof openStoreOn>[1] = {}) {
  const disk = emptyDisk(1);
  const store = await openStoreOn(disk, { segmentBytesTarget: mib, ...options });
  onTestFinished(() => store.close());
  await store.writeMany(blobs, { collectable: true, packs: 'chunks' });
  return { disk, store };
}

it('keeps the order of the chunks, and needs room for one segment', async () => {
  const { disk, store } = await storeWith(texts);
  disk.fs.capacityBytes = 2 ** 40;
  const before = disk.fs.freeBytes;
  let leastFreeBytes = before;
  disk.fs.inject = () => {
    leastFreeBytes = Math.min(leastFreeBytes, disk.fs.freeBytes);
    return undefined;
  };
  expect(await compressSegments(store, texts.toReversed())).toBe(true);
  expect(formsOf(store, texts)).toEqual(new Set(['compressed']));
  expect(before - leastFreeBytes).toBeLessThan(mib);
  expect(disk.fs.freeBytes - before).toBeGreaterThan(mib);
  const share = store.share(() => {});
  const places = (await share.mainThread.find(hashesOf(texts))).map((row) => row!.segment * 2 ** 32 + row!.offset);
  await share.end();
  expect(places).toEqual(places.toSorted((a, b) => a - b));
});

it('copies the blobs that are not cold as they are', async () => {
  const { store } = await storeWith(texts.slice(0, 4));
  await compressSegments(store, texts.slice(0, 2));
  expect([formsOf(store, texts.slice(0, 2)), formsOf(store, texts.slice(2, 4))]).toEqual([
    new Set(['compressed']),
    new Set(['plain']),
  ]);
});

it('rewrites no segment for a small gain, and samples it again only when more blobs are cold', async () => {
  const { disk, store } = await storeWith([...noise, ...texts.slice(0, 10)], { segmentBytesTarget: 8 * mib });
  const segments = segmentsOf(disk);
  expect(await compressSegments(store, [...noise, texts[0]!], false)).toBe(true);
  expect([segmentsOf(disk), formsOf(store, noise)]).toEqual([segments, new Set(['incompressible'])]);
  const { operations } = disk.fs;
  expect(await compressSegments(store, [texts[0]!], false)).toBe(true);
  expect(disk.fs.operations).toBe(operations);
  for (const isFinished of [false, true])
    expect(await compressSegments(store, texts.slice(0, 10), false)).toBe(isFinished);
  expect(formsOf(store, texts.slice(0, 10))).toEqual(new Set(['compressed']));
});

it('compresses the cold blobs of a segment that is compacted for its dead space', async () => {
  const { store } = await storeWith(texts.slice(0, 15));
  store.encodings.logCompression.joinCompaction(() => ({ isCold: () => true, pause: noPause }));
  await store.delete(hashesOf(texts.slice(2, 10)));
  await store.compact();
  expect(formsOf(store, texts.slice(0, 2))).toEqual(new Set(['compressed']));
});

it('reports the dead space, and frees all of it on request', async () => {
  const blobs = [...noise, ...texts];
  const { store } = await storeWith(blobs);
  await store.delete(hashesOf(blobs.filter((_, index) => index % 6 === 0)));
  await store.compact();
  expect((await store.usage()).deadBytes).toBeGreaterThan(14 * 100 * kib);
  await store.encodings.reclaim(true);
  expect((await store.usage()).deadBytes).toBeUndefined();
  expect(store.deadBytes()).toBeLessThan(100 * kib);
});

it.each(['payload', 'head'])(
  'quarantines a record with a damaged %s, and counts the space that it holds',
  async (part) => {
    const { disk, store } = await storeWith(noise.slice(0, 20), { segmentBytesTarget: 8 * mib });
    const { digest, bytes } = noise[1]!;
    damage(disk, part === 'head' ? digest.hash : bytes);
    await store.delete(hashesOf(noise.slice(3, 20)));
    await store.encodings.reclaim(true);
    expect(await store.listDamaged({ limit: 9 })).toEqual([digest]);
    const { deadBytes, stuckBytes } = await store.usage();
    expect(Math.min(deadBytes!, stuckBytes!)).toBeGreaterThan(19 * 100 * kib);
    await store.write(bytes);
    await store.encodings.reclaim(true);
    expect(store.deadBytes()).toBeLessThan(100 * kib);
  },
);

it('reports the dead space that it has no room to free', async () => {
  const { disk, store } = await storeWith(noise.slice(0, 8));
  await store.delete(hashesOf(noise.slice(0, 1)));
  expect(await store.encodings.logCompression.obstacles()).toEqual([]);
  disk.fs.capacityBytes = mib;
  expect(await store.encodings.logCompression.obstacles()).toEqual([expect.stringContaining('no room')]);
});

it.each(['disk', 'memory'] as const)(
  'survives a power failure at each step, with durability %s',
  async (durability) => {
    const [kept, deleted] = [[texts[0]!, noise[0]!, texts[1]!, texts[2]!], texts[3]!];
    const { disk, store } = await storeWith([deleted, ...kept], { durability, segmentBytesTarget: 250 * kib });
    await store.delete(hashesOf([deleted]));
    await store.compact();
    const wrecks: Disk[] = [];
    disk.fs.inject = ({ number }) => void wrecks.push(crashDisk(disk, number));
    await compressSegments(store, kept);
    disk.fs.inject = () => undefined;
    const forms = new Set<string>();
    for (const wreck of [...wrecks, crashDisk(disk, 1)]) {
      const again = await openStoreOn(wreck, { durability });
      for (const { digest, bytes } of kept) expect(await readBlob(again, digest.hash)).toEqual(bytes);
      expect([again.has(deleted.digest.hash), again.loss]).toEqual([false, undefined]);
      forms.add([...formsOf(again, texts.slice(0, 3))].join());
      await again.close();
    }
    expect([...forms]).toEqual(['plain', 'compressed,plain', 'compressed']);
  },
);
