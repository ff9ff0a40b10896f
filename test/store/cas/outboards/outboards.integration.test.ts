// Outboards on a real disk: when their files are created and removed, and that their contents are never trusted.

import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { BlobHandle } from '../../../../src/base/blob-store.js';
import type { BlobHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { ForwardingStore } from '../../../../src/base/forwarding-store.js';
import { limits } from '../../../../src/base/limits.js';
import { systemRandom } from '../../../../src/base/random.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { SliceEncoder } from '../../../../src/lib/blake3/slice/slice-encoder.js';
import { SubtreeHasher } from '../../../../src/lib/blake3/slice/subtree-hasher.js';
import type { FileSystem } from '../../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import type { LocalStore } from '../../../../src/store/cas/local-store.js';
import { Outboards } from '../../../../src/store/cas/outboards/outboards.js';
import { openStoreIn, withDirectory } from '../../../support/local-store.js';
import { seededRandom } from '../../../support/random.js';
import { sliceOf } from '../../../support/slices.js';

const blob = seededRandom(3).bytes(2 * 2 ** 20 + 5);
const digest = digestBlob(blob);
/** One parent for each group of 16 KiB but the first. */
const parentsBytes = 64 * 128;

async function withStore(
  body: (store: LocalStore, outboards: Outboards, directory: string) => Promise<void>,
): Promise<void> {
  await withDirectory(async (directory) => {
    const store = await openStoreIn(directory, { durability: 'memory' });
    const outboards = new Outboards(store, { fs: nodeFileSystem, directory, random: systemRandom });
    try {
      await store.write(blob);
      await body(store, outboards, directory);
    } finally {
      await outboards.close();
      await store.close();
    }
  });
}

const filesIn = async (directory: string) => (await readdir(join(directory, 'outboards')).catch(() => [])).sort();

/** A slice of the whole blob, made with these outboards. */
async function slice(outboards: Outboards, bytes = blob): Promise<Uint8Array> {
  const digest = digestBlob(bytes);
  const parents = await outboards.open(digest);
  try {
    const range = { start: 0, end: bytes.length };
    return await new SliceEncoder(await SubtreeHasher.load(), digest, range, parents).encode(bytes);
  } finally {
    await parents.close();
  }
}

/** The same from an earlier process, which leaves only its file. */
async function earlierSlice(store: LocalStore, directory: string): Promise<Uint8Array> {
  const outboards = new Outboards(store, { fs: nodeFileSystem, directory, random: systemRandom });
  try {
    return await slice(outboards);
  } finally {
    await outboards.close();
  }
}

it('stores a file for each large blob, and none for others', () =>
  withStore(async (store, outboards, directory) => {
    const small = blob.subarray(0, 2 ** 20);
    await store.write(small);
    expect(Buffer.compare(await slice(outboards, small), await sliceOf(small, { start: 0 }))).toBe(0);
    expect(await filesIn(directory)).toEqual([]);
    const slices = await Promise.all([slice(outboards), slice(outboards)]);
    for (const made of slices) expect(Buffer.compare(made, await sliceOf(blob, { start: 0 }))).toBe(0);
    const [name, ...others] = await filesIn(directory);
    expect(others).toEqual([]);
    expect((await readFile(join(directory, 'outboards', name!))).length).toBe(parentsBytes);
  }));

it.each([
  ['has a flipped bit', (bytes: Buffer) => bytes.fill(bytes[5000]! ^ 1, 5000, 5001)],
  ['ends early', (bytes: Buffer) => bytes.subarray(0, 64)],
  ['is empty', () => Buffer.alloc(0)],
  ['is all zeros', (bytes: Buffer) => bytes.fill(0)],
])('rebuilds a file that %s', (_, damage) =>
  withStore(async (store, outboards, directory) => {
    const whole = await earlierSlice(store, directory);
    const path = join(directory, 'outboards', (await filesIn(directory))[0]!);
    const right = await readFile(path);
    await writeFile(path, damage(Buffer.from(right)));
    expect(Buffer.compare(await slice(outboards), whole)).toBe(0);
    expect(Buffer.compare(await readFile(path), right)).toBe(0);
  }),
);

it('rebuilds an unreadable file', () =>
  withStore(async (store, _, directory) => {
    const whole = await earlierSlice(store, directory);
    let failures = 0;
    const read = async () => {
      failures++;
      throw new CairnError('storage', 'a bad sector');
    };
    const fs: FileSystem = {
      ...nodeFileSystem,
      open: async (path, mode) => {
        const file = await nodeFileSystem.open(path, mode);
        return file && (failures === 0 ? Object.assign(file, { read, readNow: undefined }) : file);
      },
    };
    const outboards = new Outboards(store, { fs, directory, random: systemRandom });
    expect(Buffer.compare(await slice(outboards), whole)).toBe(0);
    expect(failures).toBe(1);
  }));

it('rebuilds deleted files, and removes those of deleted blobs', () =>
  withStore(async (store, outboards, directory) => {
    await earlierSlice(store, directory);
    await rm(join(directory, 'outboards'), { recursive: true });
    await slice(outboards);
    expect((await filesIn(directory)).length).toBe(1);
    await writeFile(join(directory, 'outboards', 'f'.repeat(64)), 'left behind');
    outboards.sweep();
    await expect.poll(async () => (await filesIn(directory)).length).toBe(1);
    await store.delete([digest.hash]);
    await outboards.remove(digest.hash);
    expect(await filesIn(directory)).toEqual([]);
  }));

it('keeps a limited number of files open for later slices, and closes those of deleted blobs', () =>
  withStore(async (store, _, directory) => {
    let openCount = 0;
    let openedCount = 0;
    const fs: FileSystem = {
      ...nodeFileSystem,
      open: async (path, mode) => {
        const file = await nodeFileSystem.open(path, mode);
        if (file === undefined) return undefined;
        openCount++;
        openedCount++;
        const close = file.close.bind(file);
        return Object.assign(file, { close: () => close().then(() => void openCount--) });
      },
    };
    const outboards = new Outboards(store, { fs, directory, random: systemRandom });
    const whole = await slice(outboards);
    expect(Buffer.compare(await slice(outboards), whole)).toBe(0);
    expect([openCount, openedCount]).toEqual([1, 1]);
    const readers = await Promise.all(Array.from({ length: 70 }, () => outboards.open(digest)));
    expect(openCount).toBe(70);
    for (const reader of readers) await reader.close();
    expect(openCount).toBe(limits.idleOutboardsCountMax);
    await outboards.remove(digest.hash);
    expect(openCount).toBe(0);
  }));

it('leaves no file for a blob that is deleted during the build', () =>
  withStore(async (store, _, directory) => {
    /** Deletes the blob and its file after the last byte is read, but before the new file is in place. */
    class DeletingStore extends ForwardingStore {
      override async open(hash: BlobHash): Promise<BlobHandle> {
        const handle = (await store.open(hash))!;
        const read: BlobHandle['read'] = async (range, scratch) => {
          const bytes = await handle.read(range, scratch);
          if (range.end < digest.size) return bytes;
          await store.delete([hash]);
          await outboards.remove(hash);
          return bytes;
        };
        return { digest, localPath: undefined, read, close: () => handle.close() };
      }
    }
    const outboards = new Outboards(new DeletingStore(store), { fs: nodeFileSystem, directory, random: systemRandom });
    await expect(outboards.open(digest)).rejects.toMatchObject({ code: 'not_found' });
    expect(await filesIn(directory)).toEqual([]);
  }));

it('lets one waiting caller cancel, and continues for the others', () =>
  withStore(async (_store, outboards) => {
    const leaving = new AbortController();
    const left = outboards.open(digest, leaving.signal);
    const stays = outboards.open(digest);
    leaving.abort();
    await expect(left).rejects.toMatchObject({ code: 'canceled' });
    await (await stays).close();
  }));
