// Decompresses stored frames. Each thread keeps an LRU cache of the blocks that small reads have decompressed, so a cold
// blob that becomes hot again is fast. The cache is keyed by content and is never stale. Callers still read and verify
// the frame each time, so that damage on the disk does not go unnoticed.

import { type Digest, formatHash, hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { boundedMap } from '../../../base/memory/bounded-map.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import { mib } from '../../../base/units.js';
import { decompress } from '../../../lib/zstd/zstd.js';

const { blockBytes } = storeLimits;
/** Memory per thread for recently decompressed blocks of larger blobs, and for blobs of one block. */
const decodedBlocksBytesMax = 16 * mib;
const decodedBlobsBytesMax = 4 * mib;

const cacheOf = (bytesMax: number) =>
  boundedMap<string, Uint8Array>(bytesMax, (bytes) => Math.max(1, bytes.length), freeBuffer);
const [recentBlocks, recentBlobs] = [cacheOf(decodedBlocksBytesMax), cacheOf(decodedBlobsBytesMax)];

/** Decompresses the frame of a block, into `target` if it is given. Throws `corrupt` if the frame is invalid. */
export function decodeFrame({ hash, size }: Digest, block: number, frame: Uint8Array, target?: Uint8Array): Uint8Array {
  try {
    return decompress(frame, Math.min(blockBytes, size - block * blockBytes), target);
  } catch (cause) {
    throw new CairnError('corrupt', `frame ${block} of ${formatHash(hash)} cannot be decompressed`, { cause });
  }
}

/** Like `decodeFrame`, through the cache. The result is valid until the next call, and must not be changed. */
export function decodeFrameCached(digest: Digest, block: number, frame: Uint8Array): Uint8Array {
  const recent = digest.size > blockBytes ? recentBlocks : recentBlobs;
  const key = hashKey(digest.hash) + block;
  let bytes = recent.get(key);
  if (bytes === undefined) {
    bytes = decodeFrame(digest, block, frame);
    recent.set(key, bytes);
  }
  return bytes;
}
