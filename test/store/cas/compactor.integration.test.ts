// Compaction reclaims space and changes nothing else: live blobs stay, and deleted ones stay deleted.

import { readdir, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import type { BlobHash } from '../../../src/base/digest.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { emptyDisk } from '../../fault/machine.js';
import { seededRandom } from '../../support/simulation/random.js';
import { boundlessQuota } from '../../support/stores/boundless-quota.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';

/** A clock whose timers run on demand. */
class StoppedClock implements Clock {
  readonly now = systemClock.now;
  readonly monotonic = systemClock.monotonic;
  #waiting: (() => void)[] = [];

  after(_milliseconds: number, callback: () => void): () => void {
    this.#waiting.push(callback);
    return () => {
      this.#waiting = this.#waiting.filter((other) => other !== callback);
    };
  }

  /** Runs one round of maintenance; resolves when the next is scheduled. */
  async round(): Promise<void> {
    for (const callback of this.#waiting.splice(0)) callback();
    while (this.#waiting.length === 0) await new Promise((resolve) => setImmediate(resolve));
  }
}

async function logBytes(directory: string): Promise<number> {
  const log = join(directory, 'log');
  const sizes = await Promise.all((await readdir(log)).map(async (name) => (await stat(join(log, name))).size));
  return sizes.reduce((sum, size) => sum + size, 0);
}

const size = 4096;
const random = seededRandom(7);
const all = Array.from({ length: 1500 }, () => random.bytes(size));
const hashes: BlobHash[] = all.map((bytes) => digestBlob(bytes).hash);
const isKept = (index: number) => index % 10 === 0;

async function expectKeptAlone(store: LocalStore): Promise<void> {
  const stats = await store.stat(hashes);
  expect(stats.map((found) => found !== undefined)).toEqual(all.map((_, index) => isKept(index)));
  for (const [index, hash] of hashes.entries()) {
    if (!isKept(index)) continue;
    const handle = (await store.open(hash))!;
    expect(Buffer.compare(await handle.read({ start: 0, end: size }), all[index]!)).toBe(0);
    await handle.close();
  }
}

describe('Compactor', () => {
  it('reclaims the space of dead records, and a replay of the log gives the same blobs', () =>
    withDirectory(async (directory) => {
      const clock = new StoppedClock();
      const options = { clock, segmentBytesTarget: 256 * 1024 };
      let store = await openStoreIn(directory, options);
      const held = all.length - 1;
      await Promise.all(all.map((bytes) => store.write(bytes)));
      const handle = (await store.open(hashes[held]!))!;
      const before = await logBytes(directory);
      await store.delete(hashes.filter((_, index) => !isKept(index)));
      for (let i = 0; i < 60; i++) await clock.round();
      expect(await logBytes(directory)).toBeLessThan(before / 4);
      expect(Buffer.compare(await handle.read({ start: 0, end: size }), all[held]!)).toBe(0);
      await handle.close();
      await expectKeptAlone(store);
      await store.close();

      for (const derived of ['index', 'table.clean']) await rm(join(directory, derived), { recursive: true });
      store = await openStoreIn(directory, options);
      await expectKeptAlone(store);
      await store.close();
    }));

  it('reclaims a few dead records that follow many cold ones', () =>
    withDirectory(async (directory) => {
      const store = await openStoreIn(directory, { clock: new StoppedClock(), segmentBytesTarget: 2 ** 28 });
      const writeAndReclaim = async (count: number, deadCount: number) => {
        const written = await Promise.all(Array.from({ length: count }, () => store.write(random.bytes(65_536))));
        await store.delete(written.slice(0, deadCount).map(({ digest }) => digest.hash));
        await store.encodings.reclaim();
        return logBytes(directory);
      };
      const cold = await writeAndReclaim(400, 130);
      expect((await writeAndReclaim(10, 9)) - cold).toBeLessThan(3 * 65_536);
      await store.close();
    }));

  it('keeps a tombstone while an older segment holds its blob', () =>
    withDirectory(async (directory) => {
      const clock = new StoppedClock();
      const options = { clock, segmentBytesTarget: 64 * 1024 };
      let store = await openStoreIn(directory, options);
      const write = (from: number, to: number) => Promise.all(all.slice(from, to).map((bytes) => store.write(bytes)));
      // The first segment stays, with one dead blob. Its tombstone begins the second, which is compacted.
      await write(0, 16);
      await store.delete([hashes[0]!]);
      await write(16, 32);
      await write(32, 48);
      await store.delete(hashes.slice(16, 32));
      for (let i = 0; i < 5; i++) await clock.round();
      const names = (await readdir(join(directory, 'log'))).map((name) => Number.parseInt(name, 16));
      expect(names).toContain(1);
      expect(names).not.toContain(2);
      await store.close();

      for (const derived of ['index', 'table.clean']) await rm(join(directory, derived), { recursive: true });
      store = await openStoreIn(directory, options);
      expect(await store.stat(hashes.slice(0, 2))).toEqual([undefined, { size }]);
      await store.close();
    }));

  it('drops tombstones once no segment holds their blobs', () =>
    withDirectory(async (directory) => {
      const clock = new StoppedClock();
      const store = await openStoreIn(directory, { clock, segmentBytesTarget: 64 * 1024 });
      const few = all.slice(0, 100);
      for (let round = 0; round < 5; round++) {
        await Promise.all(few.map((bytes) => store.write(bytes)));
        await store.delete(hashes.slice(0, few.length));
        for (let i = 0; i < 40; i++) await clock.round();
      }
      // Only the active segment remains, and at most the last round's tombstones.
      expect(await logBytes(directory)).toBeLessThan(4 * 64 * 1024);
      expect((await store.usage()).blobs).toBe(0);
      await store.close();
    }));

  it('moves references to large blobs without touching their files', () =>
    withDirectory(async (directory) => {
      const clock = new StoppedClock();
      const store = await openStoreIn(directory, { clock, segmentBytesTarget: 64 * 1024 });
      const large = seededRandom(8).bytes(storeLimits.packedBlobBytesMax + 1);
      const { digest } = await store.write(large);
      const opened = (await store.open(digest.hash))!;
      await Promise.all(all.slice(0, 40).map((bytes) => store.write(bytes)));
      await store.delete(hashes.slice(0, 40));
      for (let i = 0; i < 10; i++) await clock.round();
      const again = (await store.open(digest.hash))!;
      expect(again.localPath).toBe(opened.localPath);
      expect(Buffer.compare(await again.read({ start: 0, end: large.length }), large)).toBe(0);
      expect(Buffer.compare(await opened.read({ start: 0, end: large.length }), large)).toBe(0);
      await Promise.all([again.close(), opened.close()]);
      await store.close();
    }));

  describe('beside a damaged segment', () => {
    const segment = (id: number) => `/data/log/${id.toString(16).padStart(16, '0')}.log`;
    const idOf = (path: string) => Number.parseInt(basename(path), 16);

    it('does not compact the others endlessly because of their tombstones', async () => {
      const clock = new StoppedClock();
      const { fs, index } = emptyDisk(1);
      const store = await openStoreIn('/data', { fs, index: index.home(), clock, segmentBytesTarget: 64 * 1024 });
      await Promise.all(all.slice(0, 16).map((bytes) => store.write(bytes)));
      fs.damage(segment(1), (bytes) => {
        bytes[4096 + 20]! ^= 1;
      });
      const tiny = await Promise.all(Array.from({ length: 2000 }, () => store.write(random.bytes(8))));
      await store.delete(tiny.map(({ digest }) => digest.hash));
      for (let round = 0; round < 20; round++) await clock.round();
      const settled = fs.operations;
      for (let round = 0; round < 20; round++) await clock.round();
      expect(fs.operations).toBe(settled);
      await store.close();
    });

    it.each(['blob', 'key record of a cache'])('removes it once its damaged %s is gone', async (kind) => {
      const clock = new StoppedClock();
      const { fs, index } = emptyDisk(1);
      const quota = kind === 'blob' ? undefined : boundlessQuota;
      const store = await openStoreIn('/data', {
        fs,
        index: index.home(),
        clock,
        quota,
        segmentBytesTarget: 64 * 1024,
      });
      const bytes = random.bytes(100);
      const { hash } = digestBlob(bytes);
      await (kind === 'blob' ? store.write(bytes) : store.keyRecords.write([{ key: hash, bytes }]));
      for (const each of all.slice(0, 32)) await store.write(each);
      fs.damage(segment(1), (stored) => {
        stored[Buffer.from(stored).indexOf(bytes)]! ^= 1;
      });
      await store.delete(hashes.slice(1, 32));
      for (let round = 0; round < 5; round++) await clock.round();
      // A cache deletes the key record that the pass has quarantined.
      if (kind === 'blob') {
        expect(fs.paths()).toContain(segment(1));
        await store.delete([hash]);
      }
      // This waits for the deletes before it.
      await store.delete([(await store.write(random.bytes(8))).digest.hash]);
      for (let round = 0; round < 5; round++) await clock.round();
      expect(fs.paths()).not.toContain(segment(1));
      expect(await store.verify(hashes[0]!, async () => {})).toBe('whole');
      await store.close();
    });

    it('continues with the others if one is unreadable', async () => {
      const clock = new StoppedClock();
      const { fs, index } = emptyDisk(1);
      const store = await openStoreIn('/data', { fs, index: index.home(), clock, segmentBytesTarget: 64 * 1024 });
      for (let from = 0; from < 64; from += 16) {
        await Promise.all(all.slice(from, from + 16).map((bytes) => store.write(bytes)));
      }
      await store.delete(hashes.slice(0, 31));
      fs.unreadable = (path, position) => path === segment(1) && position >= 4096;
      for (let round = 0; round < 10; round++) await clock.round();
      const left = fs
        .paths()
        .filter((path) => path.endsWith('.log'))
        .map(idOf);
      expect(left).toContain(1);
      expect(left).not.toContain(2);
      await store.close();
    });
  });
});
