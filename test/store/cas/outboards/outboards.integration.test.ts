// Outboards on a real disk: when their files are created, and that their contents are never trusted.

import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { CairnError } from '../../../../src/base/errors.js';
import { systemRandom } from '../../../../src/base/random.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { SliceEncoder } from '../../../../src/lib/blake3/slice/slice-encoder.js';
import { SubtreeHasher } from '../../../../src/lib/blake3/slice/subtree-hasher.js';
import type { FileSystem } from '../../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../../src/lib/log/node-file-system.js';
import type { LocalStore } from '../../../../src/store/cas/local-store.js';
import {
  idleOutboardMillisecondsMax,
  idleOutboardsCountMax,
  Outboards,
} from '../../../../src/store/cas/outboards/outboards.js';
import { sliceOf } from '../../../support/content/slices.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../../support/stores/local-store.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const clock = new ManualClock();
const blob = seededRandom(3).bytes(2 * 2 ** 20 + 5);
const digest = digestBlob(blob);
/** One parent for each group of 16 KiB but the first. */
const parentsBytes = 64 * 128;

async function withStore(
  body: (store: LocalStore, outboards: Outboards, directory: string) => Promise<void>,
): Promise<void> {
  await withDirectory(async (directory) => {
    const store = await openStoreIn(directory, { durability: 'memory' });
    const outboards = new Outboards(store, { fs: nodeFileSystem, directory, clock, random: systemRandom });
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
  const outboards = new Outboards(store, { fs: nodeFileSystem, directory, clock, random: systemRandom });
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
    const outboards = new Outboards(store, { fs, directory, clock, random: systemRandom });
    expect(Buffer.compare(await slice(outboards), whole)).toBe(0);
    expect(failures).toBe(1);
  }));

it('rebuilds deleted files', () =>
  withStore(async (store, outboards, directory) => {
    await earlierSlice(store, directory);
    await rm(join(directory, 'outboards'), { recursive: true });
    await slice(outboards);
    expect((await filesIn(directory)).length).toBe(1);
  }));

it('keeps a limited number of files open for later slices, for a limited time', () =>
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
    const outboards = new Outboards(store, { fs, directory, clock, random: systemRandom });
    const whole = await slice(outboards);
    expect(Buffer.compare(await slice(outboards), whole)).toBe(0);
    expect([openCount, openedCount]).toEqual([1, 1]);
    const readers = await Promise.all(Array.from({ length: 70 }, () => outboards.open(digest)));
    expect(openCount).toBe(70);
    for (const reader of readers) await reader.close();
    expect(openCount).toBe(idleOutboardsCountMax);
    clock.advance(idleOutboardMillisecondsMax);
    await expect.poll(() => openCount).toBe(0);
  }));

it('rebuilds a file that is removed before it is opened', () =>
  withStore(async (store, _, directory) => {
    const rename = vi.fn(nodeFileSystem.rename).mockImplementationOnce((from) => rm(from));
    const outboards = new Outboards(store, {
      fs: { ...nodeFileSystem, rename },
      directory,
      clock,
      random: systemRandom,
    });
    expect(Buffer.compare(await slice(outboards), await sliceOf(blob, { start: 0 }))).toBe(0);
    await outboards.close();
  }));

it.each(['no_space', 'storage'] as const)('serves slices while the disk fails with %s', (code) =>
  withStore(async (store, _, directory) => {
    const fs = { ...nodeFileSystem, create: () => Promise.reject(new CairnError(code, 'no new files')) };
    const outboards = new Outboards(store, { fs, directory, clock, random: systemRandom });
    expect(Buffer.compare(await slice(outboards), await sliceOf(blob, { start: 0 }))).toBe(0);
  }),
);

it('lets one waiting caller cancel, and continues for the others', () =>
  withStore(async (_store, outboards) => {
    const leaving = new AbortController();
    const left = outboards.open(digest, leaving.signal);
    const stays = outboards.open(digest);
    leaving.abort();
    await expect(left).rejects.toMatchObject({ code: 'canceled' });
    await (await stays).close();
  }));
