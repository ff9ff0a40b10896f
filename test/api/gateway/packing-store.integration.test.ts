import { readFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { packingStore } from '../../../src/api/gateway/packing-store.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import type { Digest } from '../../../src/base/digest.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { WholeBlobs } from '../../../src/base/node/whole-blobs.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { LocalStore } from '../../../src/store/cas/local-store.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';

const size = storeLimits.packableBlobBytesMax;

async function* inHalves(bytes: Uint8Array) {
  yield bytes.subarray(0, 1000);
  yield bytes.subarray(1000);
}

async function write(store: LocalStore, bytes: Uint8Array, budget = new ByteBudget(size)): Promise<Digest> {
  const { digest } = await packingStore(store, new WholeBlobs(budget)).write(inHalves(bytes), {
    expect: digestBlob(bytes),
  });
  expect(budget.takenBytes).toBe(0);
  return digest;
}

/** Returns whether the blob has a file. */
async function expectBlob(store: LocalStore, bytes: Buffer): Promise<boolean> {
  const handle = (await store.open(digestBlob(bytes).hash))!;
  expect(bytes.equals(await handle.read({ start: 0, end: bytes.length }))).toBe(true);
  expect(bytes.subarray(70_000, 140_000).equals(await handle.read({ start: 70_000, end: 140_000 }))).toBe(true);
  await handle.close();
  return handle.localPath !== undefined;
}

it('puts a blob of moderate size into the log, unless the memory budget is spent', () =>
  withDirectory(async (directory) => {
    const [packed, tooLarge, unbudgeted] = [
      Buffer.alloc(size, 'a'),
      Buffer.alloc(size + 1, 'b'),
      Buffer.alloc(size, 'c'),
    ];
    const first = await openStoreIn(directory);
    await write(first, packed);
    await write(first, tooLarge);
    await write(first, unbudgeted, new ByteBudget(size - 1));
    await first.close();
    const store = await openStoreIn(directory);
    expect(await Promise.all([packed, tooLarge, unbudgeted].map((bytes) => expectBlob(store, bytes)))).toEqual([
      false,
      true,
      true,
    ]);
    await store.close();
  }));

it('can compress such a blob, and give it a path', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const [compressed, inPlace] = [Buffer.alloc(size, 'cold '), Buffer.alloc(size, 'path ')];
    await store.encodings.compress((await write(store, compressed)).hash, async () => {});
    expect((await store.usage()).storedBytes).toBeLessThan(size / 10);
    await expectBlob(store, compressed);
    const path = await store.paths.keep((await write(store, inPlace)).hash);
    expect(inPlace.equals(await readFile(path!))).toBe(true);
    await store.close();
  }));

it('stores nothing from a source that is too short or too long', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const budget = new ByteBudget(size);
    const expected = digestBlob(Buffer.alloc(size));
    for (const length of [size - 1, size + 1]) {
      const writing = packingStore(store, new WholeBlobs(budget)).write(inHalves(Buffer.alloc(length)), {
        expect: expected,
      });
      await expect(writing).rejects.toMatchObject({ code: 'digest_mismatch' });
    }
    expect([budget.takenBytes, (await store.usage()).blobs]).toEqual([0, 0]);
    await store.close();
  }));
