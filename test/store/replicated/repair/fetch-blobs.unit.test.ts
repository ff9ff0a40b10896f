import { expect, it, vi } from 'vitest';
import { Semaphore } from '../../../../src/base/async/semaphore.js';
import type { Digest } from '../../../../src/base/digest.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { type FetchBlobsDeps, fetchBlobs } from '../../../../src/store/replicated/repair/fetch-blobs.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

it('asks a node once which blobs to throttle, and then only for the form of each blob that it transfers', async () => {
  const contents = [1, 2, 3, 4].map((number) => new Uint8Array(number * 100_000).fill(number));
  const digests = contents.map((bytes) => digestBlob(bytes));
  const [other, local] = [new MemoryStore(), new MemoryStore()];
  for (const bytes of contents) await other.write(bytes);
  const manifestOf = ({ hash, size }: Digest) =>
    size > 200_000 ? { root: hash, bytes: size, chunkCount: 2 } : undefined;
  const describe = vi.fn(async (asked: readonly Digest[]) =>
    asked.map((digest) => ({ isCompressed: false, isChunk: false, manifest: manifestOf(digest) })),
  );
  const throttle = vi.fn(async (_bytes: number) => {});
  const storeChunked = vi.fn(async (_digest: Digest) => {});
  const deps: FetchBlobsDeps = {
    map: { distance: () => 0 },
    nodes: { call: (_nodeId, work) => work(other), isBackedOff: () => false },
    local: {
      writeCopy: (source, options) => local.write(source, options),
      writeCopies: (blobs, options) => local.writeMany(blobs, options),
      writeRecordCopy: (_hash, write) => write(),
      delete: vi.fn(),
    },
    formsAt: () => ({ describe, readFrames: vi.fn() }),
    acceptedForms: () => ({ takesFrames: false, storeChunked }),
    readMany: vi.fn(),
    throttle,
    transfers: new Semaphore(1),
  };
  const blobs = digests.map((digest) => ({ digest, holders: ['other'] }));
  const recording = { written: new Set<string>(), deleted: new Set<string>(), stop() {} };
  expect(await fetchBlobs(deps, blobs, { recording, standalone: new Set() }, undefined)).toEqual(digests);

  const [first, ...later] = describe.mock.calls.map(([asked]) => asked.map(({ size }) => size));
  expect(first).toEqual([100_000, 200_000, 300_000, 400_000]);
  // A form may change while its transfer waits for the throttle or a permit.
  expect(later.toSorted()).toEqual([[100_000], [200_000], [300_000], [400_000]]);
  expect(throttle.mock.calls.map(([bytes]) => bytes)).toEqual([100_000, 200_000]);
  expect(await local.usage()).toMatchObject({ blobs: 2, bytes: 300_000 });
  expect(storeChunked.mock.calls.map(([{ size }]) => size)).toEqual([300_000, 400_000]);
});
