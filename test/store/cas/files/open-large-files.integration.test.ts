// The open-file cache of large blobs, in the main thread and in a worker: when files are shared and closed, and that
// they never serve deleted or damaged bytes.

import { open, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type BlobHash, type Digest, hashHex } from '../../../../src/base/digest.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { systemRandom } from '../../../../src/base/random.js';
import type { BlobHandle, BlobStore } from '../../../../src/base/store/blob-store.js';
import type { FileSystem, OpenFile } from '../../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import {
  openLargeFileIdleMilliseconds,
  openLargeFilesCountMax,
  smallFileMissesPerAdmission,
} from '../../../../src/store/cas/files/open-large-files.js';
import type { LocalStore } from '../../../../src/store/cas/local-store.js';
import type { SharedChange } from '../../../../src/store/cas/main-thread-store.js';
import { SharedStore } from '../../../../src/store/cas/shared-store.js';
import { codeOf } from '../../../conformance/blob-store-kit.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../../support/stores/local-store.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const { blockBytes } = storeLimits;
const size = 6 * blockBytes + 10;
const [bytes, otherBytes] = [seededRandom(1).bytes(size), seededRandom(2).bytes(size)];

/** Tracks which files are open. */
class WatchedFiles {
  readonly paths: string[] = [];
  /** The number of times a large blob's file was opened for reading. */
  opened = 0;
  /** Those that are open for reading. The store also opens such a file at any time, to sync it. */
  large = 0;

  readonly fs: FileSystem = {
    ...nodeFileSystem,
    create: async (path) => this.#watched(await nodeFileSystem.create(path)),
    open: async (path, mode) => {
      const file = await nodeFileSystem.open(path, mode);
      const isCounted = file !== undefined && mode === 'read' && isLarge(path);
      if (isCounted) this.opened++;
      return file && this.#watched(file, isCounted);
    },
  };

  #watched(file: OpenFile, isCounted = false): OpenFile {
    const { paths } = this;
    paths.push(file.path);
    if (isCounted) this.large++;
    let isOpen = true;
    return {
      path: file.path,
      fd: file.fd,
      size: () => file.size(),
      read: (target, position) => file.read(target, position),
      readNow: (target, position) => file.readNow?.(target, position),
      write: (pieces, position) => file.write(pieces, position),
      truncate: (length) => file.truncate(length),
      sync: () => file.sync(),
      close: async () => {
        if (isOpen && isCounted) this.large--;
        if (isOpen) paths.splice(paths.indexOf(file.path), 1);
        isOpen = false;
        await file.close();
      },
    };
  }
}

function isLarge(path: string): boolean {
  return path.includes('/large/');
}

interface Bench {
  readonly directory: string;
  /** The store that opens blobs. */
  readonly store: BlobStore;
  /** The store that writes and deletes them. */
  readonly mainThread: LocalStore;
  readonly clock: ManualClock;
  /** Closes only `store`, if that is a worker's. */
  readonly files: WatchedFiles;
}

async function withStore(kind: 'main' | 'beside', body: (bench: Bench) => Promise<void>): Promise<void> {
  await withDirectory(async (directory) => {
    const clock = new ManualClock();
    const files = new WatchedFiles();
    const mainThread = await openStoreIn(directory, {
      clock,
      durability: 'memory',
      segmentBytesTarget: 256 * 1024,
      maintenanceIntervalMilliseconds: 1,
      ...(kind === 'main' && { fs: files.fs }),
    });
    let beside: SharedStore | undefined;
    if (kind === 'beside') {
      const { deps, mainThread: asked } = mainThread.share((change) => beside?.changed(change));
      beside = new SharedStore({ shared: deps, mainThread: asked, fs: files.fs, clock, random: systemRandom });
    }
    await body({ directory, store: beside ?? mainThread, mainThread, clock, files });
    await beside?.close();
    await mainThread.close();
    expect(files.paths.filter(isLarge)).toEqual([]);
  });
}

async function opened(store: BlobStore, { hash }: Digest): Promise<BlobHandle> {
  const handle = await store.open(hash);
  expect(handle).toBeDefined();
  return handle!;
}

async function expectRange(handle: BlobHandle, of: Uint8Array, start: number, end: number): Promise<void> {
  expect(Buffer.compare(await handle.read({ start, end }), of.subarray(start, end))).toBe(0);
}

async function readOnce(store: BlobStore, digest: Digest, of = bytes): Promise<void> {
  const handle = await opened(store, digest);
  await expectRange(handle, of, blockBytes - 7, 2 * blockBytes + 7);
  await handle.close();
}

function filesOf(directory: string, hash: BlobHash): Promise<string[]> {
  return readdir(join(directory, 'large', hashHex(hash).slice(0, 2)));
}

/** Polls until a condition holds. */
async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await new Promise((resolve) => setImmediate(resolve));
}

describe.each(['main', 'beside'] as const)('OpenLargeFiles, of a store (%s)', (kind) => {
  it('opens a file once for all its readers', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      const { digest } = await mainThread.write(bytes);
      await readOnce(store, digest);
      await Promise.all(Array.from({ length: 20 }, () => readOnce(store, digest)));
      expect(files).toMatchObject({ opened: 1, large: 1 });
    }));

  it('keeps one file after concurrent opens', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      const { digest } = await mainThread.write(bytes);
      await Promise.all(Array.from({ length: 20 }, () => readOnce(store, digest)));
      expect(files.large).toBe(1);
    }));

  it('closes only the files that stay idle', () =>
    withStore(kind, async ({ store, mainThread, clock, files }) => {
      const idle = openLargeFileIdleMilliseconds;
      const [one, other] = [(await mainThread.write(bytes)).digest, (await mainThread.write(otherBytes)).digest];
      await readOnce(store, one);
      const held = await opened(store, other);
      clock.advance(idle - 1);
      await readOnce(store, one);
      expect(files.opened).toBe(2);
      clock.advance(idle - 1);
      await readOnce(store, one);
      expect(files.opened).toBe(2);
      clock.advance(2 * idle);
      await until(() => files.large === 1);
      await expectRange(held, otherBytes, 0, size);
      await held.close();
      expect(files.large).toBe(1);
      clock.advance(idle);
      await until(() => files.large === 0);
      await readOnce(store, one);
      expect(files.opened).toBe(3);
    }));

  it('serves no deleted blob, and frees its file immediately', () =>
    withStore(kind, async ({ directory, store, mainThread, files }) => {
      const { digest } = await mainThread.write(bytes);
      await readOnce(store, digest);
      expect(await mainThread.delete([digest.hash])).toEqual([true]);
      expect(await store.open(digest.hash)).toBeUndefined();
      await until(() => files.large === 0);
      await mainThread.close();
      expect(await filesOf(directory, digest.hash)).toEqual([]);
    }));

  it('lets a reader finish when the blob is deleted and stored again, but gives new readers the new file', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      const { digest } = await mainThread.write(bytes);
      const held = await opened(store, digest);
      const reading = expectRange(held, bytes, 0, size);
      await mainThread.delete([digest.hash]);
      await reading;
      expect(await store.open(digest.hash)).toBeUndefined();
      await mainThread.write(bytes);
      const second = await opened(store, digest);
      expect(second.localPath).not.toBe(held.localPath);
      await expectRange(held, bytes, 100, size - 100);
      expect(files.large).toBe(2);
      await held.close();
      expect(files.large).toBe(1);
      await expectRange(second, bytes, 0, size);
      await second.close();
    }));

  it('keeps no blob open that is deleted while it is being opened', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      for (let round = 0; round < 20; round++) {
        const { digest } = await mainThread.write(bytes);
        const opening = store.open(digest.hash);
        for (let turns = 0; turns < round; turns++) await Promise.resolve();
        await mainThread.delete([digest.hash]);
        const handle = await opening;
        if (handle !== undefined) await expectRange(handle, bytes, 0, size);
        await handle?.close();
        await until(() => files.large === 0);
      }
    }));

  it('detects damage that appears after a block was read, and reopens the file', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      const { digest } = await mainThread.write(bytes);
      const handle = await opened(store, digest);
      const at = 2 * blockBytes + 3;
      await expectRange(handle, bytes, at, at + 1);
      await expectRange(handle, bytes, at, at + 1);
      await flip(handle.localPath!, at + 100);
      expect(await codeOf(handle.read({ start: at, end: at + 1 }))).toBe('corrupt');
      expect(await codeOf(handle.read({ start: 0, end: size }))).toBe('corrupt');
      await expectRange(handle, bytes, 3 * blockBytes, size);
      await flip(handle.localPath!, at + 100);
      await expectRange(handle, bytes, at, at + 1);
      const { localPath } = handle;
      await handle.close();
      await readOnce(store, digest);
      expect(files.opened).toBe(2);
      await writeFile(localPath!, bytes.subarray(0, 10));
      const cut = await opened(store, digest);
      expect(await codeOf(cut.read({ start: blockBytes, end: blockBytes + 1 }))).toBe('corrupt');
      await cut.close();
      expect(await codeOf(store.open(digest.hash))).toBe('corrupt');
    }));

  it('keeps a file readable after its store closes, and closes it with its last reader', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      const { digest } = await mainThread.write(bytes);
      const held = await opened(store, digest);
      await readOnce(store, (await mainThread.write(otherBytes)).digest, otherBytes);
      await store.close();
      expect(files.large).toBe(1);
      await expectRange(held, bytes, 0, size);
      await held.close();
      expect(files.large).toBe(0);
    }));

  it('limits the number of cached files without refusing readers', () =>
    withStore(kind, async ({ store, mainThread, files }) => {
      const count = openLargeFilesCountMax + 3;
      const all = Array.from({ length: count }, (_, i) => {
        const one = bytes.slice(0, 2 * blockBytes + 7);
        new DataView(one.buffer).setUint32(0, i);
        return one;
      });
      const digests = (await Promise.all(all.map((one) => mainThread.write(one)))).map(({ digest }) => digest);
      const held: BlobHandle[] = [];
      for (const digest of digests) held.push(await opened(store, digest));
      expect(files.large).toBe(count);
      for (const [i, handle] of held.entries()) await expectRange(handle, all[i]!, 5, blockBytes + 5);
      for (const handle of held) await handle.close();
      expect(files.large).toBe(openLargeFilesCountMax);
      // A small file enters the full cache only after several misses, and evicts the least recently used one.
      for (let i = 0; i < 2 * smallFileMissesPerAdmission; i++) await readOnce(store, digests.at(-1)!, all.at(-1)!);
      expect(files.opened).toBe(openLargeFilesCountMax + smallFileMissesPerAdmission);
      await until(() => files.large === openLargeFilesCountMax);
      const before = files.opened;
      await readOnce(store, digests[1]!, all[1]!);
      expect(files.opened).toBe(before);
      await readOnce(store, digests[0]!, all[0]!);
      expect(files.opened).toBe(before + 1);
    }));

  it('pins no compacted segment, and finds the blob at its new location', () =>
    withStore(kind, async ({ directory, store, mainThread, clock, files }) => {
      const { digest } = await mainThread.write(bytes);
      const { digest: other } = await mainThread.write(otherBytes);
      const small = seededRandom(3).bytes(4096);
      const dead: BlobHash[] = [];
      for (let i = 0; i < 200; i++) {
        small[0] = i;
        dead.push((await mainThread.write(small)).digest.hash);
      }
      await readOnce(store, digest);
      const handle = await opened(store, digest);
      await expectRange(handle, bytes, 0, 10);
      // Before the first read, its checksums are only in the log.
      await (await opened(store, other)).close();
      await mainThread.delete(dead);
      const log = join(directory, 'log');
      const [segment] = await readdir(log);
      await until(async () => {
        clock.advance(1);
        await new Promise((resolve) => setImmediate(resolve));
        return !(await readdir(log)).includes(segment!);
      });
      await until(() => !files.paths.some((path) => path.endsWith(segment!)));
      await expectRange(handle, bytes, 0, size);
      await handle.close();
      await readOnce(store, digest);
      await readOnce(store, digest);
      await until(() => files.large === 1);
    }));
});

it('does not serve the old file of a blob that was stored again, even before it learns of the delete', () =>
  withDirectory(async (directory) => {
    const files = new WatchedFiles();
    const mainThread = await openStoreIn(directory);
    const late: SharedChange[] = [];
    const { deps, mainThread: asked } = mainThread.share((change) => void late.push(change));
    const clock = new ManualClock();
    const store = new SharedStore({ shared: deps, mainThread: asked, fs: files.fs, clock, random: systemRandom });
    const { digest } = await mainThread.write(bytes);
    await readOnce(store, digest);
    await mainThread.delete([digest.hash]);
    expect(await store.open(digest.hash)).toBeUndefined();
    await mainThread.write(bytes);
    await readOnce(store, digest);
    expect(files.opened).toBe(2);
    for (const change of late) store.changed(change);
    await readOnce(store, digest);
    await store.close();
    await mainThread.close();
    expect(files.large).toBe(0);
  }));

async function flip(path: string, at: number): Promise<void> {
  const file = await open(path, 'r+');
  const byte = Buffer.alloc(1);
  await file.read(byte, 0, 1, at);
  byte[0]! ^= 1;
  await file.write(byte, 0, 1, at);
  await file.close();
}
