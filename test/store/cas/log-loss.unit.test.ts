// A store whose log lacks acknowledged records reports that, destroys nothing, and recovers what it can.

import { describe, expect, it, vi } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import type { NamedBlob } from '../../../src/base/store/blob-store.js';
import type { LogPosition } from '../../../src/lib/log/record.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { crashDisk, type Disk, emptyDisk } from '../../fault/machine.js';
import { compressibleBytes, named, noPause, openStoreOn, readBlob } from '../../support/content/converted-blobs.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const [plain, compressed] = [named(random.bytes(70_000)), named(compressibleBytes(random, 150_000))];
const small = Array.from({ length: 6 }, () => named(random.bytes(3000)));
const later = named(random.bytes(100));
const all = [plain, compressed, ...small];

const reached = new WeakMap<Disk, LogPosition>();
const open = (disk: Disk) =>
  openStoreOn(disk, {
    segmentBytesTarget: 12_000,
    isOnlyCopy: true,
    progress: { read: () => reached.get(disk), record: (end) => void reached.set(disk, end), close() {} },
  });
const below = ({ fs }: Disk, folder: string) => fs.paths().filter((path) => path.startsWith(`/data/${folder}/`));
const fileOf = (disk: Disk, { digest }: NamedBlob) =>
  below(disk, 'large').find((path) => path.includes(hashHex(digest.hash)))!;

/** Two segments, each of which starts with the record of a large blob. */
async function filled(): Promise<Disk> {
  const disk = emptyDisk(1);
  const store = await open(disk);
  for (const { bytes } of [plain, ...small.slice(0, 3), compressed]) await store.write(bytes);
  await store.encodings.compress(compressed.digest.hash, noPause);
  for (const { bytes } of small.slice(3)) await store.write(bytes);
  await store.close();
  expect(below(disk, 'log')).toHaveLength(2);
  return disk;
}

async function read({ fs }: Disk, path: string): Promise<Uint8Array> {
  const file = (await fs.open(path, 'read'))!;
  const bytes = new Uint8Array(await file.size());
  await file.read(bytes, 0).finally(() => file.close());
  return bytes;
}

async function put({ fs }: Disk, path: string, bytes: Uint8Array | undefined): Promise<void> {
  await fs.remove(path);
  const file = bytes && (await fs.create(path));
  await file?.write([bytes!], 0).finally(() => file.close());
}

async function expectReadable(store: LocalStore, blobs: readonly NamedBlob[]): Promise<void> {
  for (const { digest, bytes } of blobs) expect(await readBlob(store, digest.hash)).toEqual(bytes);
  expect(await store.stat(blobs.map(({ digest }) => digest.hash))).not.toContain(undefined);
}

const flipped = (at: number) => (bytes: Uint8Array) => bytes.with(at, bytes[at]! ^ 1);
const harms = [
  { name: 'the whole log is missing', segments: [0, 1], change: () => undefined },
  { name: 'the first segment is missing', segments: [0], change: () => undefined },
  { name: 'the last segment is missing', segments: [1], change: () => undefined },
  { name: 'the first segment is short', segments: [0], change: (bytes: Uint8Array) => bytes.slice(0, 4100) },
  { name: 'the last segment is short', segments: [1], change: (bytes: Uint8Array) => bytes.slice(0, 4100) },
  { name: 'a record of the first segment is damaged', segments: [0], change: flipped(4120), needsReplay: true },
  { name: 'a record of the last segment is damaged', segments: [1], change: flipped(4210), needsReplay: true },
];

describe.each(['nothing else', 'the index', 'the index and the checkpoint'])(
  'a store that has also lost %s',
  (lost) => {
    const found = harms.filter(({ needsReplay }) => !needsReplay || lost !== 'nothing else');

    async function harmed({ segments, change }: (typeof harms)[number]) {
      const disk = await filled();
      const log = await Promise.all(below(disk, 'log').map(async (path) => ({ path, bytes: await read(disk, path) })));
      for (const index of segments) await put(disk, log[index]!.path, change(log[index]!.bytes));
      if (lost.includes('index')) await disk.index.home().destroy();
      if (lost.includes('checkpoint')) await disk.fs.remove('/data/table.clean');
      return { disk, log };
    }

    it.each(found)('adopts the large blobs, and merges the files that are put back: $name', async (harm) => {
      const { disk, log } = await harmed(harm);
      const files = below(disk, 'large');
      const first = await open(disk);
      expect(first.loss).toBeDefined();
      await expectReadable(first, [plain, compressed]);
      await first.write(later.bytes);
      await first.compact();
      await first.close();
      expect(below(disk, 'large')).toEqual(files);

      for (const { path, bytes } of log) await put(disk, path, bytes);
      const second = await open(disk);
      expect(second.loss).toBeDefined();
      await expectReadable(second, [...all, later]);
      await second.close();
      expect(disk.fs.openPaths()).toEqual([]);
    });

    it.each(found)('does not report an accepted loss again, even after a rebuild: $name', async (harm) => {
      const { disk } = await harmed(harm);
      const first = await open(disk);
      await first.acceptLoss();
      await first.close();
      await disk.index.home().destroy();
      const second = await open(disk);
      expect(second.loss).toBeUndefined();
      await expectReadable(second, [plain, compressed]);
      await second.close();
    });
  },
);

it.each(harms)('takes in a file that is put back after the loss was accepted: $name', async ({ segments, change }) => {
  const disk = await filled();
  const path = below(disk, 'log')[segments[0]!]!;
  const bytes = await read(disk, path);
  await put(disk, path, change(bytes));
  await disk.index.home().destroy();
  const first = await open(disk);
  expect(first.loss).not.toContain('is back');
  await first.acceptLoss();
  await first.close();
  await put(disk, path, bytes);
  const second = await open(disk);
  expect(second.loss).toContain('is back');
  await second.acceptLoss();
  await expectReadable(second, all);
  await second.close();
});

it('adopts neither a deleted blob nor a damaged file, and removes both only after the loss is accepted', async () => {
  const disk = await filled();
  const path = fileOf(disk, compressed);
  const bytes = await read(disk, path);
  const first = await open(disk);
  await first.delete([compressed.digest.hash]);
  await first.close();
  await put(disk, path, bytes);
  await put(disk, fileOf(disk, plain), flipped(9)(plain.bytes));
  await disk.fs.remove(below(disk, 'log')[0]!);

  const second = await open(disk);
  expect(await second.stat([plain.digest.hash, compressed.digest.hash])).toEqual([undefined, undefined]);
  expect(below(disk, 'large')).toHaveLength(2);
  await second.acceptLoss();
  await second.close();
  await (await open(disk)).close();
  expect(below(disk, 'large')).toEqual([]);
});

it('does not report a blob as present whose tombstone is lost', async () => {
  const disk = await filled();
  const first = await open(disk);
  await first.delete([plain.digest.hash]);
  await first.close();
  await disk.fs.remove(below(disk, 'log').at(-1)!);
  const second = await open(disk);
  expect([await second.stat([plain.digest.hash]), second.damagedCount]).toEqual([[undefined], 1]);
  await second.close();
});

it.each([true, false])('takes a torn tail for no loss; with the index: %s', async (hasIndex) => {
  const disk = await filled();
  const path = below(disk, 'log').at(-1)!;
  await put(disk, path, Buffer.concat([await read(disk, path), random.bytes(500)]));
  await disk.fs.remove('/data/table.clean');
  if (!hasIndex) await disk.index.home().destroy();
  const store = await open(disk);
  expect(store.loss).toBeUndefined();
  await expectReadable(store, all);
  await store.close();
});

it('keeps the loss and the files, wherever the machine crashes during that recovery', async () => {
  const disk = await filled();
  for (const path of below(disk, 'log')) await disk.fs.remove(path);
  await disk.fs.syncDirectory('/data/log');
  const crashes: Disk[] = [];
  disk.fs.inject = () => void crashes.push(crashDisk(disk, crashes.length));
  await (await open(disk)).close();
  expect(crashes.length).toBeGreaterThan(20);
  for (const crashed of crashes) {
    const store = await open(crashed);
    expect(store.loss).toBeDefined();
    await expectReadable(store, [plain, compressed]);
  }
});

it('takes a damaged key record for a loss', async () => {
  const disk = emptyDisk(1);
  const store = await open(disk);
  await store.keyRecords.write([{ key: later.digest.hash, bytes: later.bytes }]);
  disk.fs.damage(below(disk, 'log')[0]!, (log) => void log.fill(0, 4200, 4210));
  await store.keyRecords.check(later.digest.hash[0]!);
  expect(store.loss).toBeDefined();
  await store.close();
});

it('keeps the segment that is being compacted when a loss is found', async () => {
  const disk = await filled();
  const [oldest] = below(disk, 'log');
  const store = await open(disk);
  await store.delete(small.slice(0, 3).map(({ digest }) => digest.hash));
  await store.keyRecords.write([{ key: later.digest.hash, bytes: later.bytes }]);
  const newest = below(disk, 'log').at(-1)!;
  disk.fs.damage(newest, (log) => void log.fill(0, Buffer.from(log).indexOf(later.bytes)));
  // The compactor asks for the free space after it has seen that no loss is pending.
  const space = await disk.fs.space();
  vi.spyOn(disk.fs, 'space').mockImplementationOnce(async () => {
    await store.keyRecords.check(later.digest.hash[0]!);
    return space;
  });
  await store.compact();
  expect(store.loss).toBeDefined();
  expect(below(disk, 'log')).toContain(oldest);
  await store.close();
});

it('loses no delete with a segment that is compacted before the regular flush of the index', async () => {
  const disk = emptyDisk(1);
  const store = await open(disk);
  const blobs = small.slice(0, 2);
  const hashes = blobs.map(({ digest }) => digest.hash);
  for (const { bytes } of blobs) await store.write(bytes);
  const [oldest] = below(disk, 'log');
  // The compactor asks for the free space after the flush that begins its round.
  const space = await disk.fs.space();
  vi.spyOn(disk.fs, 'space').mockImplementationOnce(async () => {
    await store.delete(hashes);
    for (const { bytes } of [small[2]!, later]) await store.write(bytes);
    return space;
  });
  await store.compact();
  expect(below(disk, 'log')).not.toContain(oldest);
  const restarted = await open(crashDisk(disk, 1));
  await store.close();
  expect([restarted.loss, ...(await restarted.stat(hashes))]).toEqual([undefined, undefined, undefined]);
  await restarted.close();
});

it.each([4120, 4165])('recovers a large blob whose record a scrub finds damaged at byte %i', async (at) => {
  const disk = await filled();
  const path = below(disk, 'log')[0]!;
  await put(disk, path, flipped(at)(await read(disk, path)));
  const first = await open(disk);
  expect(await first.verify(plain.digest.hash, noPause)).toBe('damaged');
  expect(first.loss).toBeDefined();
  await first.close();
  const second = await open(disk);
  await expectReadable(second, all);
  await second.close();
});

it('clears the mark of a blob whose file was only away, also for a rebuilt index', async () => {
  const disk = await filled();
  const { hash } = plain.digest;
  const path = fileOf(disk, plain);
  const first = await open(disk);
  await disk.fs.remove(path);
  expect([await first.verify(hash, noPause), first.damagedCount]).toEqual(['damaged', 1]);
  await put(disk, path, plain.bytes);
  expect([await first.verify(hash, noPause), first.damagedCount]).toEqual(['whole', 0]);
  await first.close();
  await disk.index.home().destroy();
  const second = await open(disk);
  await expectReadable(second, [plain]);
  await second.close();
});
