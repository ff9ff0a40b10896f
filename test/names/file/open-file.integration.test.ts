// Ranges of a file in a real log, through the main thread and a worker. The test decides whether the page cache has them.

import { readSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock as clock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { rangeScratchBytes } from '../../../src/base/node/buffer-pair.js';
import { kib, mib } from '../../../src/base/units.js';
import type { FileSystem, OpenFile } from '../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import type { FileInfo } from '../../../src/names/file/file-info.js';
import { openFile } from '../../../src/names/file/open-file.js';
import { SharedStore } from '../../../src/store/cas/shared-store.js';
import { compressibleBytes, compressSegments, named, writeChunks } from '../../support/content/converted-blobs.js';
import { flipInLog } from '../../support/disk/damage-blobs.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn } from '../../support/stores/local-store.js';

const random = seededRandom(1);
const chunks = [400_000, 65_537, 300, 131_072, 250_000].map((size) => named(compressibleBytes(random, size)));
const content = Buffer.concat(chunks.map(({ bytes }) => bytes));

/** Counts the reads, and the waits: reads that start in one turn of the event loop share one. */
function countingDisk() {
  const disk = { isWarm: true, readsCount: 0, waitsCount: 0 };
  let waiting: Promise<void> | undefined;
  const counted = (file: OpenFile) => {
    const read = (target: Uint8Array, position: number) => {
      disk.readsCount++;
      return readSync(file.fd, target, 0, target.length, position);
    };
    file.readNow = (target, position) => (disk.isWarm ? read(target, position) : undefined);
    file.read = async (target, position) => {
      waiting ??= nextTurn().then(() => {
        disk.waitsCount++;
        waiting = undefined;
      });
      await waiting;
      return read(target, position);
    };
    return file;
  };
  const fs: FileSystem = {
    ...nodeFileSystem,
    open: (...args) => nodeFileSystem.open(...args).then((file) => file && counted(file)),
    create: (...args) => nodeFileSystem.create(...args).then(counted),
  };
  return { disk, fs };
}

describe.each(['the main thread', 'a worker'])('in %s', (thread) => {
  async function stored() {
    const { disk, fs } = countingDisk();
    const directory = await testDirectory();
    const main = await openStoreIn(directory, { fs, segmentBytesTarget: mib });
    const share = main.share((change) => worker.changed(change));
    const worker: SharedStore = new SharedStore({
      shared: share.deps,
      mainThread: share.mainThread,
      fs,
      clock,
      random,
    });
    onTestFinished(() =>
      worker
        .close()
        .then(share.end)
        .then(() => main.close()),
    );
    const others = chunks.map(() => named(random.bytes(600 * kib)));
    for (const [i, chunk] of chunks.entries())
      await main.writeMany([chunk, others[i]!], { collectable: 'chunk', packs: 'chunks' });
    const manifest = await writeChunks(main, chunks);
    const budget = new ByteBudget(64 * mib);
    const store = thread === 'a worker' ? worker : main;
    const file = openFile(
      { info: { size: content.length } as FileInfo, manifest },
      { store, budget, clock, hold: () => () => {} },
    );
    const read = (start: number, end: number) =>
      file.read({ start, end }, new Uint8Array(rangeScratchBytes({ start, end }, content.length)));
    // The first read opens the segments, and the second caches the checksums.
    for (const _ of [1, 2]) await read(0, content.length);
    Object.assign(disk, { readsCount: 0, waitsCount: 0 });
    return { disk, directory, main, others, budget, file, read };
  }

  it('reads a short range of very many chunks', async () => {
    const { main: store, budget } = await stored();
    const bytes = random.bytes(3000);
    const manifest = await writeChunks(
      store,
      Array.from({ length: 300 }, (_, at) => named(bytes.subarray(10 * at, 10 * at + 10))),
    );
    const file = openFile(
      { info: { size: 3000 } as FileInfo, manifest },
      { store, budget, clock, hold: () => () => {} },
    );
    expect(Buffer.compare(await file.read({ start: 1, end: 3000 }, new Uint8Array(3000)), bytes.subarray(1))).toBe(0);
  });

  it('reads a range of a few MiB in whole chunks', async () => {
    const { main: store, others, budget } = await stored();
    const manifest = await writeChunks(store, others);
    const file = openFile(
      { info: { size: manifest.bytes } as FileInfo, manifest },
      { store, budget, clock, hold: () => () => {} },
    );
    const lengths: number[] = [];
    for await (const { length } of file.bytes({ start: kib, end: 1800 * kib }, { recycles: true }))
      lengths.push(length / kib);
    expect([lengths, budget.takenBytes]).toEqual([[599, 600, 600], 0]);
  });

  it('reads a warm range with one call, and without a promise also across chunks', async () => {
    const { disk, read } = await stored();
    await read(100, 100 + 64 * kib);
    expect(disk.readsCount).toBe(1);
    const edges = [0, 65_535, 65_536, 399_999, 400_000, 465_535, 465_600, 465_838, 596_910, content.length];
    for (const start of edges) {
      for (const end of edges.filter((edge) => edge > start)) {
        expect(content.subarray(start, end).equals(read(start, end) as Uint8Array)).toBe(true);
      }
    }
  });

  it.each([
    { start: 200_000, end: 200_000 + 64 * kib, isCompressed: false },
    { start: 200_000, end: 200_000 + 64 * kib, isCompressed: true },
    { start: 100_000, end: 800_000, isCompressed: false },
  ])('waits for a cold disk once: %j', async ({ start, end, isCompressed }) => {
    const { disk, main, budget, file, read } = await stored();
    if (isCompressed) await compressSegments(main, chunks).then(() => read(0, 1));
    Object.assign(disk, { isWarm: false, waitsCount: 0 });
    const pieces: Uint8Array[] = [];
    if (end - start <= 64 * kib) pieces.push(await read(start, end));
    else for await (const piece of file.bytes({ start, end }, { recycles: true })) pieces.push(Buffer.from(piece));
    expect(Buffer.concat(pieces).equals(content.subarray(start, end))).toBe(true);
    expect([disk.waitsCount, budget.takenBytes]).toEqual([1, 0]);
  });

  it.each([true, false])('refuses and reports a damaged block, and serves the others (warm: %s)', async (isWarm) => {
    const { disk, directory, main, read } = await stored();
    await flipInLog(directory, content.subarray(128 * kib, 129 * kib));
    disk.isWarm = isWarm;
    await expect(read(100_000, 140_000)).rejects.toMatchObject({ code: 'corrupt' });
    expect(await main.stat([chunks[0]!.digest.hash])).toEqual([undefined]);
    expect(content.subarray(5, 70_000).equals(await read(5, 70_000))).toBe(true);
  });

  it.each([false, true])(
    'serves no wrong byte while its chunks are compacted and compressed (damaged: %s)',
    async (isDamaged) => {
      const { disk, directory, main, others, read } = await stored();
      if (isDamaged) await flipInLog(directory, content.subarray(128 * kib, 129 * kib));
      const segments = await readdir(join(directory, 'log'));
      await main.delete(others.map(({ digest }) => digest.hash));
      let isOver = false;
      const rewriting = main.encodings
        .reclaim()
        .then(() => compressSegments(main, isDamaged ? chunks.slice(1) : chunks))
        .finally(() => {
          isOver = true;
        });
      const [own, wrong] = [seededRandom(2), [] as string[]];
      for (let left = 20; left > 0; left -= Number(isOver)) {
        const start = own.below(content.length - 64 * kib);
        const end = start + 64 * kib;
        disk.isWarm = own.chance(0.7);
        const outcome = await Promise.resolve(read(start, end)).then(
          (bytes) => content.subarray(start, end).equals(bytes),
          errorCode,
        );
        const mayFail = isDamaged && start < chunks[0]!.digest.size;
        if (outcome !== true && !(mayFail && outcome === 'corrupt')) wrong.push(`${start}: ${outcome}`);
        await nextTurn();
      }
      await rewriting;
      expect(wrong).toEqual([]);
      expect(await readdir(join(directory, 'log'))).not.toEqual(expect.arrayContaining(segments));
    },
  );
});
