// A corrupt blob counts as missing, and writing its bytes again repairs it. Tested through the main thread and a
// worker, with all index rows in memory and with none.

import { describe, expect, it } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { type BlobHash, type Digest, hashHex } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import { systemRandom } from '../../src/base/random.js';
import type { BlobStore } from '../../src/base/store/blob-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { OpenFile } from '../../src/lib/log/file-system.js';
import type { LocalStore } from '../../src/store/cas/local-store.js';
import type { LocalStoreOptions } from '../../src/store/cas/open-local-store.js';
import { SharedStore } from '../../src/store/cas/shared-store.js';
import { itRandom } from '../support/simulation/it-random.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn } from '../support/stores/local-store.js';
import { damage } from './damage.js';
import { crashDisk, type Disk, emptyDisk, Machine } from './machine.js';

const { blockBytes } = storeLimits;

function open(disk: Disk, options: Partial<LocalStoreOptions> = {}): Promise<LocalStore> {
  return openStoreIn('/data', { fs: disk.fs, index: disk.index.home(), ...options });
}

function besides(mainThread: LocalStore, { fs }: Disk): SharedStore {
  const { deps, mainThread: asked } = mainThread.share((change) => shared.changed(change));
  const shared: SharedStore = new SharedStore({
    shared: deps,
    mainThread: asked,
    fs,
    clock: systemClock,
    random: systemRandom,
  });
  return shared;
}

const largeFiles = ({ fs }: Disk) => fs.paths().filter((path) => path.startsWith('/data/large/'));

async function read(store: BlobStore, { hash, size }: Digest, end = size): Promise<Uint8Array> {
  const handle = (await store.open(hash))!;
  try {
    return await handle.read({ start: 0, end });
  } finally {
    await handle.close();
  }
}

const isThere = async (store: BlobStore, { hash }: Digest) => (await store.stat([hash]))[0] !== undefined;

const small = seededRandom(1).bytes(5000);
const large = seededRandom(2).bytes(3 * blockBytes);

itRandom(
  'blobs that are concurrently damaged, stored and deleted keep their state across a crash',
  3,
  async (random) => {
    const blobs = [20, 3000, 5000, blockBytes + 1, 2 * blockBytes].map((size) => random.bytes(size));
    let disk = emptyDisk(random.below(2 ** 31));
    for (let life = 0; life < 3; life++) {
      const machine = await Machine.start(disk, 'disk', random);
      const { store } = machine;
      for (let round = 0; round < 8; round++) {
        // After a crash, recovery truncates the log at the first damage in its last segment.
        const last = disk.fs.paths().findLast((path) => path.endsWith('.log'));
        if (random.chance(0.3)) damage(disk, random.pick(blobs), (path) => path === last);
        const acts = Array.from({ length: random.between(1, 6) }, () => {
          const bytes = random.pick(blobs);
          const digest = digestBlob(bytes);
          return random.pick([
            () => store.write(bytes),
            () => store.writeMany([{ digest, bytes }]),
            () => store.delete([digest.hash]),
            () => read(store, digest).catch(() => {}),
            () => read(store, digest).catch(() => {}),
            () => machine.clock.runNext(),
          ]);
        });
        await Promise.all(acts.map((act) => act()));
      }
      const before: boolean[] = [];
      for (const bytes of blobs) {
        const digest = digestBlob(bytes);
        const found = await read(store, digest).catch(() => undefined);
        before.push(found !== undefined);
        expect(await isThere(store, digest)).toBe(found !== undefined);
      }
      disk = crashDisk(disk, random.below(2 ** 31));
      await machine.kill();
      const again = await open(disk);
      for (const [i, bytes] of blobs.entries()) {
        const digest = digestBlob(bytes);
        expect(await isThere(again, digest), `blob ${i} in life ${life}`).toBe(before[i]);
        if (before[i]) expect(Buffer.compare(await read(again, digest), bytes)).toBe(0);
      }
      await again.close();
    }
  },
);

describe.each([
  { name: 'a small one', bytes: small },
  { name: 'a large one', bytes: large },
])('a damaged blob ($name)', ({ bytes }) => {
  it.each([
    { from: 'the store', memory: 2 ** 24 },
    { from: 'the store, with no row in memory', memory: 0 },
    { from: 'another thread', memory: 2 ** 24 },
    { from: 'another thread, with no row in memory', memory: 0 },
  ])('is missing in all threads from its first read until it is stored again: from $from', async ({ from, memory }) => {
    const disk = emptyDisk(1);
    const reports: unknown[] = [];
    const mainThread = await open(disk, {
      indexMemoryBytes: memory,
      report: (_level, _message, details) => reports.push(details),
    });
    const store = from.startsWith('another') ? besides(mainThread, disk) : mainThread;
    const { digest } = await store.write(bytes);
    const other = await store.write(bytes.subarray(1));
    await store.list({ limit: 1 });
    damage(disk, bytes);
    expect(await isThere(store, digest)).toBe(true);

    const { deletedCount } = mainThread;
    // The file path appears only in the server's log.
    await expect(read(store, digest)).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.not.stringContaining('/data'),
    });
    expect(JSON.stringify(reports, (_key, value) => (value instanceof Error ? String(value) : value))).toContain(
      '/data',
    );
    expect(mainThread.deletedCount).toBe(deletedCount + 1);
    for (const asked of [mainThread, store]) expect(await isThere(asked, digest)).toBe(false);
    expect((await store.list({ limit: 10 })).map(({ hash }) => hashHex(hash))).toEqual([hashHex(other.digest.hash)]);
    if (bytes === large) expect(await read(store, digest, blockBytes)).toEqual(large.slice(0, blockBytes));

    async function* inPieces() {
      yield bytes;
    }
    expect((await store.write(inPieces(), { expect: digest })).existed).toBe(false);
    for (const asked of [mainThread, store]) expect(await isThere(asked, digest)).toBe(true);
    expect(Buffer.compare(await read(store, digest), bytes)).toBe(0);
    expect((await store.write(bytes)).existed).toBe(true);
    expect(largeFiles(disk)).toHaveLength(bytes === large ? 2 : 0);
    if (store !== mainThread) await store.close();
    await mainThread.close();
  });

  it.each([1, 2, 3, 4])('stays missing after a crash, or intact if it was stored again (%i)', async (seed) => {
    let disk = emptyDisk(seed);
    const options = { indexMemoryBytes: seed % 2 === 0 ? 0 : 2 ** 24 };
    let store = await open(disk, options);
    const { digest } = await store.write(bytes);
    await store.list({ limit: 1 });
    damage(disk, bytes);
    await expect(read(store, digest)).rejects.toMatchObject({ code: 'corrupt' });
    disk = crashDisk(disk, seed);
    store = await open(disk, options);
    expect(await isThere(store, digest)).toBe(false);
    const [written] = await store.writeMany([{ digest, bytes }]);
    expect(written).toMatchObject({ existed: false });
    disk = crashDisk(disk, seed);
    store = await open(disk, options);
    expect(Buffer.compare(await read(store, digest), bytes)).toBe(0);
    expect(await isThere(store, digest)).toBe(true);
    expect(largeFiles(disk)).toHaveLength(bytes === large ? 1 : 0);
    await store.close();
  });

  it('stays missing when the index records the damage and the saved table does not', async () => {
    const disk = emptyDisk(1);
    const first = await open(disk);
    const { digest } = await first.write(bytes);
    await first.close();
    const second = await open(disk);
    damage(disk, bytes);
    await expect(read(second, digest)).rejects.toMatchObject({ code: 'corrupt' });
    await second.list({ limit: 1 });
    const third = await open({ fs: disk.fs.crash(1), index: disk.index });
    expect(await isThere(third, digest)).toBe(false);
    await third.close();
  });

  it('is not marked damaged after a single bad read', async () => {
    const disk = emptyDisk(1);
    const openFile = disk.fs.open.bind(disk.fs);
    let misreads = 0;
    disk.fs.open = async (path, mode) => {
      const file: OpenFile | undefined = await openFile(path, mode);
      if (file === undefined) return undefined;
      const misread: OpenFile['read'] = async (target, position) => {
        const count = await file.read(target, position);
        if (misreads > 0 && count > bytes.length / 2) {
          misreads--;
          target[count - 100]! ^= 1;
        }
        return count;
      };
      return { ...file, read: misread };
    };
    const first = await open(disk);
    const { digest } = await first.write(bytes);
    await first.close();
    const store = await open(disk);
    misreads = 1;
    expect(Buffer.compare(await read(store, digest), bytes)).toBe(0);
    expect(misreads).toBe(0);
    expect(await isThere(store, digest)).toBe(true);
    await store.close();
  });

  it('can be deleted', async () => {
    const disk = emptyDisk(1);
    const store = await open(disk);
    const { digest } = await store.write(bytes);
    damage(disk, bytes);
    await expect(read(store, digest)).rejects.toMatchObject({ code: 'corrupt' });
    expect(await store.delete([digest.hash])).toEqual([true]);
    expect(await store.open(digest.hash)).toBeUndefined();
    expect(largeFiles(disk)).toEqual([]);
    await store.close();
  });

  it('matches the acknowledged result when it is concurrently rewritten and deleted', async () => {
    for (let delay = 0; delay < 40; delay++) {
      const disk = emptyDisk(delay);
      const store = await open(disk);
      const { digest } = await store.write(bytes);
      damage(disk, bytes);
      await expect(read(store, digest)).rejects.toMatchObject({ code: 'corrupt' });
      const writing = store.write(bytes);
      for (let turn = 0; turn < delay; turn++) await undefined;
      await Promise.all([writing, store.delete([digest.hash])]);
      const wasThere = await isThere(store, digest);
      const again = await open(crashDisk(disk, delay));
      expect(await isThere(again, digest), `after ${delay} turns`).toBe(wasThere);
      if (wasThere) expect(Buffer.compare(await read(again, digest), bytes)).toBe(0);
      await again.close();
    }
  });

  it('survives compaction, and stays marked as damaged', async () => {
    const random = seededRandom(1);
    const disk = emptyDisk(1);
    const machine = await Machine.start(disk, 'disk', random);
    const { store } = machine;
    const { digest } = await store.write(bytes);
    damage(disk, bytes);
    const others: BlobHash[] = [];
    for (let i = 0; i < 20; i++) others.push((await store.write(random.bytes(4000))).digest.hash);
    await expect(read(store, digest)).rejects.toMatchObject({ code: 'corrupt' });
    for (let i = 0; i < 20; i++) others.push((await store.write(random.bytes(4000))).digest.hash);
    await store.delete(others);
    for (let round = 0; round < 20; round++) await machine.clock.runNext();
    // All segments but the blob's and the active one.
    expect(machine.filesIn('log')).toHaveLength(2);
    await store.close();
    const again = await open({ fs: disk.fs, index: emptyDisk(1).index });
    expect(await isThere(again, digest)).toBe(false);
    await again.write(bytes);
    expect(Buffer.compare(await read(again, digest), bytes)).toBe(0);
    await again.close();
  });
});
