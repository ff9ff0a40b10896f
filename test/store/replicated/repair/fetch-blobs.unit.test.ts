import { expect, it, vi } from 'vitest';
import { Semaphore } from '../../../../src/base/async/semaphore.js';
import { type Digest, toDigest } from '../../../../src/base/digest.js';
import { hashBytes } from '../../../../src/lib/blake3/hasher.js';
import { type FetchBlobsDeps, fetchBlobs } from '../../../../src/store/replicated/repair/fetch-blobs.js';

it('asks a node once which blobs are chunked, and throttles only the others', async () => {
  const digests = [1, 2, 3, 4].map((number) => toDigest(hashBytes(Uint8Array.of(number)), number * 100_000));
  const manifestOf = ({ hash, size }: Digest) =>
    size > 200_000 ? { root: hash, bytes: size, chunkCount: 2 } : undefined;
  const describe = vi.fn(async (asked: readonly Digest[]) =>
    asked.map((digest) => ({ isCompressed: false, isChunk: false, manifest: manifestOf(digest) })),
  );
  const throttle = vi.fn(async (_bytes: number) => {});
  const deps: FetchBlobsDeps = {
    map: { distance: () => 0 },
    nodes: { call: vi.fn(), isBackedOff: () => false },
    local: { writeCopy: vi.fn(), writeCopies: vi.fn(), writeRecordCopy: vi.fn(), delete: vi.fn() },
    formsAt: () => ({ describe, readFrames: vi.fn() }),
    acceptedForms: () => ({ takesFrames: false, storeChunked: vi.fn() }),
    readMany: vi.fn(),
    throttle,
    transfers: new Semaphore(1),
  };
  // The transfers would ask again.
  vi.spyOn(deps.transfers, 'run').mockResolvedValue([]);
  const blobs = digests.map((digest) => ({ digest, holders: ['other'] }));
  const recording = { written: new Set<string>(), deleted: new Set<string>(), stop() {} };
  await fetchBlobs(deps, blobs, { recording, standalone: new Set() }, undefined);
  expect(describe).toHaveBeenCalledOnce();
  expect(throttle.mock.calls.map(([bytes]) => bytes)).toEqual([100_000, 200_000]);
});
