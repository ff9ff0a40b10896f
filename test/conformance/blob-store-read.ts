// Reads: every class of range, concurrent handles, and ownership of the returned buffers.

import { readFile } from 'node:fs/promises';
import { expect } from 'vitest';
import { storeLimits } from '../../src/base/limits/store.js';
import type { BlobHandle } from '../../src/base/store/blob-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { seededRandom } from '../support/simulation/random.js';
import {
  blobOf,
  edgeSizes,
  expectBlob,
  expectSameBytes,
  itOn,
  largeSize,
  openBlob,
  readAll,
  type StoreUnderTest,
} from './blob-store-kit.js';

/** Ranges that start and end near every boundary of a blob of this size, within the limit of one read. */
function rangesOf(size: number): [number, number][] {
  const block = storeLimits.blockBytes;
  const edges = [0, 1, block - 1, block, block + 1, 2 * block, size >> 1, size - block, size - 1, size];
  const inside = [...new Set(edges)].filter((at) => at >= 0 && at <= size);
  const ranges = inside.flatMap((start) => inside.map((end): [number, number] => [start, end]));
  const longest = Math.min(size, storeLimits.readBytesMax);
  ranges.push([0, longest], [size - longest, size], [(size - longest) >> 1, ((size - longest) >> 1) + longest]);
  return ranges.filter(([start, end]) => end >= start && end - start <= storeLimits.readBytesMax);
}

async function expectRange(handle: BlobHandle, whole: Uint8Array, start: number, end: number): Promise<void> {
  expectSameBytes(await handle.read({ start, end }), whole.subarray(start, end));
}

export function readTests(subject: StoreUnderTest): void {
  itOn(subject, 'returns undefined for an absent blob', async ({ store }) => {
    expect(await store.open(digestBlob(blobOf(10)).hash)).toBeUndefined();
  });

  itOn(subject, 'reads every class of range', async ({ store }) => {
    for (const size of [...edgeSizes, largeSize]) {
      const whole = blobOf(size);
      const { digest } = await store.write(whole);
      const handle = await openBlob(store, digest.hash);
      for (const [start, end] of rangesOf(size)) await expectRange(handle, whole, start, end);
      await handle.close();
    }
  });

  itOn(subject, 'reads whole blobs by steps of any size', async ({ store }) => {
    for (const size of [1000, 200_000, largeSize]) {
      const whole = blobOf(size);
      const { digest } = await store.write(whole);
      const handle = await openBlob(store, digest.hash);
      for (const step of [333, 4096, 65_537, storeLimits.readBytesMax]) {
        if (size / step <= 100) expectSameBytes(await readAll(handle, step), whole);
      }
      await handle.close();
    }
  });

  itOn(subject, 'reads random ranges concurrently', async ({ store }) => {
    const random = seededRandom(11);
    for (const size of [50_000, largeSize]) {
      const whole = blobOf(size);
      const { digest } = await store.write(whole);
      const handle = await openBlob(store, digest.hash);
      for (let round = 0; round < 8; round++) {
        const reads = Array.from({ length: 8 }, () => {
          const start = random.between(0, size);
          const end = Math.min(size, start + random.between(0, storeLimits.readBytesMax));
          return expectRange(handle, whole, start, end);
        });
        await Promise.all(reads);
      }
      await handle.close();
    }
  });

  itOn(subject, 'gives each reader its own buffer', async ({ store }) => {
    for (const size of [100, storeLimits.packedBlobBytesMax, storeLimits.packedBlobBytesMax + 1]) {
      const whole = blobOf(size);
      const { digest } = await store.write(whole);
      const handle = await openBlob(store, digest.hash);
      const first = await handle.read({ start: 0, end: size });
      const second = await handle.read({ start: 0, end: size });
      first.fill(0xdd);
      expectSameBytes(second, whole);
      new Uint8Array(second.buffer, second.byteOffset, second.byteLength).fill(0xee);
      expectSameBytes(await handle.read({ start: 0, end: size }), whole);
      await handle.close();
      await expectBlob(store, digest, whole);
    }
  });

  itOn(subject, 'reads small blobs synchronously, or defers to a handle', async ({ store }) => {
    for (const size of [0, 1, 4096, storeLimits.packedBlobBytesMax]) {
      const whole = blobOf(size);
      const { digest } = await store.write(whole);
      // The file that contains the blob may have to be opened first.
      await expectBlob(store, digest, whole);
      const target = new Uint8Array(size + 1);
      const length = store.readNow?.(digest.hash, target);
      if (length !== undefined) expectSameBytes(target.subarray(0, length), whole);
      if (size === 0) continue;
      expect(store.readNow?.(digest.hash, target.subarray(0, size - 1))).toBeUndefined();
      await store.delete([digest.hash]);
      expect(store.readNow?.(digest.hash, target)).toBeUndefined();
    }
  });

  itOn(subject, 'reads a range of a chunk synchronously, or defers to a handle', async ({ store }) => {
    const bytes = blobOf(200_000);
    const digest = digestBlob(bytes);
    await store.writeMany([{ digest, bytes }], { packs: 'chunks' });
    await expectBlob(store, digest, bytes);
    const [range, scratch] = [{ start: 70_000, end: 140_000 }, new Uint8Array(2 * storeLimits.blockBytes)];
    const part = store.readRangeNow?.(digest, range, scratch);
    if (part !== undefined) expectSameBytes(part, bytes.subarray(range.start, range.end));
    expect(store.readRangeNow?.(digest, range, scratch.subarray(1))).toBeUndefined();
    expect(store.readRangeNow?.({ ...digest, size: digest.size + 1 }, range, scratch)).toBeUndefined();
    await store.delete([digest.hash]);
    expect(store.readRangeNow?.(digest, range, scratch)).toBeUndefined();
  });

  itOn(subject, 'keeps two handles of a blob independent', async ({ store }) => {
    for (const size of [100, 200_000]) {
      const whole = blobOf(size);
      const { digest } = await store.write(whole);
      const [a, b] = [await openBlob(store, digest.hash), await openBlob(store, digest.hash)];
      const [first, second] = await Promise.all([a.read({ start: 0, end: 50 }), b.read({ start: 50, end: 100 })]);
      expectSameBytes(first, whole.subarray(0, 50));
      expectSameBytes(second, whole.subarray(50, 100));
      await a.close();
      expectSameBytes(await readAll(b), whole);
      await b.close();
    }
  });

  itOn(subject, 'reads many blobs concurrently', async ({ store }) => {
    const blobs = Array.from({ length: 40 }, (_, i) => blobOf(2000 + 5000 * i));
    await Promise.all(blobs.map((blob) => store.write(blob)));
    await Promise.all(blobs.map((blob) => expectBlob(store, digestBlob(blob), blob)));
  });

  itOn(subject, 'lets a handle be closed again', async ({ store }) => {
    for (const size of [0, 100, 200_000]) {
      const { digest } = await store.write(blobOf(size));
      const handle = await openBlob(store, digest.hash);
      await handle.close();
      await handle.close();
      await expectBlob(store, digest, blobOf(size));
    }
  });

  itOn(subject, 'rejects reads that are programming errors', async ({ store }) => {
    const size = storeLimits.readBytesMax + 10;
    const { digest } = await store.write(blobOf(size));
    const handle = await openBlob(store, digest.hash);
    await expect(handle.read({ start: 0, end: storeLimits.readBytesMax + 1 })).rejects.toThrow();
    await expect(handle.read({ start: size - 5, end: size + 1 })).rejects.toThrow();
    await expect(handle.read({ start: -1, end: 5 })).rejects.toThrow();
    await expect(handle.read({ start: 9, end: 5 })).rejects.toThrow();
    await handle.close();
    await expect(handle.read({ start: 0, end: 1 })).rejects.toThrow();
  });

  itOn(subject, 'exposes the path of a blob that has its own file', async ({ store }) => {
    for (const size of [0, 10, storeLimits.packedBlobBytesMax, storeLimits.packedBlobBytesMax + 1, 500_000]) {
      const bytes = blobOf(size);
      const { digest } = await store.write(bytes);
      const handle = await openBlob(store, digest.hash);
      if (subject.localPath && size > storeLimits.packedBlobBytesMax) {
        expect(handle.localPath).toBeDefined();
        expectSameBytes(await readFile(handle.localPath!), bytes);
      } else {
        expect(handle.localPath).toBeUndefined();
      }
      await handle.close();
    }
  });
}
