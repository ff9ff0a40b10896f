// The blobs of the fault tests: small ones, several of which fit in a segment, and large ones just over the packing
// limit. There are few, so that operations collide. Those of even sizes repeat a short pattern, so that they compress,
// and have few distinct chunks.

import { type BlobHash, type Digest, hashHex } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import type { BlobStore } from '../../src/base/store/blob-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { seededRandom } from '../support/simulation/random.js';

export interface TestBlob {
  readonly digest: Digest;
  readonly hex: string;
  readonly bytes: Uint8Array;
}

export const patternBytes = 1024;

function makeBlobs(seed: number, sizes: readonly number[]): TestBlob[] {
  const random = seededRandom(seed);
  return sizes.map((size) => {
    const bytes = random.bytes(size);
    for (let at = patternBytes; size % 2 === 0 && at < size; at += patternBytes) bytes.copyWithin(at, 0, patternBytes);
    const digest = digestBlob(bytes);
    return { bytes, digest, hex: hashHex(digest.hash) };
  });
}

const { packedBlobBytesMax } = storeLimits;

export const blobs: readonly TestBlob[] = makeBlobs(
  1,
  [1, 100, 511, 700, 1200, 1500, 1900, 2300, 2800, 3300, 3900, 5000].concat(
    packedBlobBytesMax + 1,
    packedBlobBytesMax + 2,
    packedBlobBytesMax + 700,
  ),
);

/** Never written by a workload. */
export const freshBlobs: readonly TestBlob[] = makeBlobs(2, [900, packedBlobBytesMax + 3]);

/** All bytes of a blob; undefined when the store does not have it. */
export async function readWhole(store: BlobStore, hash: BlobHash): Promise<Uint8Array | undefined> {
  const handle = await store.open(hash);
  if (handle === undefined) return undefined;
  try {
    return await handle.read({ start: 0, end: handle.digest.size });
  } finally {
    await handle.close();
  }
}
