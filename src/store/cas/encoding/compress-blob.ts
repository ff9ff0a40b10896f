// Compresses a blob for storage: each block of 64 KiB becomes one independent zstd frame, so a range decompresses only
// the blocks that it touches. A block that does not shrink becomes a raw frame. The concatenated frames are an ordinary
// zstd stream. A conversion decompresses and hashes its frames, so a wrong copy never replaces a good one.

import type { BlobHandle } from '../../../base/blob-store.js';
import { formatHash, hashesEqual } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import { blockCount } from '../../../lib/log/block-checksums.js';
import { frameBytesMax } from '../../../lib/zstd/frame-format.js';
import { compress, compressInto, decompress, rawFrame } from '../../../lib/zstd/zstd.js';
import type { Pause } from './encodable-store.js';
import { FrameTable } from './frame-table.js';

const { blockBytes } = limits;

type Source = Pick<BlobHandle, 'digest' | 'read' | 'willRead'> & {
  readonly verifiedFrames?: AsyncIterable<Uint8Array>;
};

export function isCompressibleSize(size: number): boolean {
  return size >= limits.compressedBlobBytesMin && size <= limits.compressedBlobBytesMax;
}

/**
 * Passes the frames to `write` in order, and returns their table. Returns undefined if compression does not pay; the
 * caller then discards what was written. Throws `corrupt` if the frames do not have the blob's hash. A source's
 * `verifiedFrames` are kept as they are.
 */
export async function compressBlob(
  source: Source,
  write: (frames: readonly Uint8Array[]) => Promise<void> | void,
  pause: Pause,
): Promise<FrameTable | undefined> {
  if (source.verifiedFrames !== undefined) return keepFrames(source.verifiedFrames, write);
  const { hash, size } = source.digest;
  if (size > blockBytes && !(await samplesShrink(source))) return undefined;
  const storedSizeMax = (1 - limits.compressionGainFractionMin) * size;
  const table = FrameTable.empty(blockCount(size));
  const decoded = new Uint8Array(Math.min(size, blockBytes));
  const hasher = createHasher();
  let isHashed = false;
  try {
    source.willRead?.({ start: 0, end: size });
    for (let start = 0; start < size; start += limits.readBytesMax) {
      const piece = await source.read({ start, end: Math.min(start + limits.readBytesMax, size) });
      const frames: Uint8Array[] = [];
      for (let at = 0; at < piece.length; at += blockBytes) {
        await pause();
        const block = piece.subarray(at, at + blockBytes);
        const frame = frameOf(block, limits.storedCompressionLevel);
        table.append(frame);
        if (table.storedSize > storedSizeMax) return undefined;
        hasher.update(decompress(frame, block.length, decoded));
        frames.push(frame);
      }
      await write(frames);
    }
    isHashed = true;
    if (hashesEqual(hasher.digest().hash, hash)) return table;
    throw new CairnError('corrupt', `the compressed copy of ${formatHash(hash)} has another hash`);
  } finally {
    if (!isHashed) hasher.discard();
  }
}

async function keepFrames(
  frames: AsyncIterable<Uint8Array>,
  write: (frames: readonly Uint8Array[]) => Promise<void> | void,
): Promise<FrameTable> {
  const table = FrameTable.empty(1);
  for await (const frame of frames) {
    table.append(frame);
    await write([frame]);
  }
  return table;
}

/** A compressed frame, or a raw one if that is nearly as small, because a raw frame is much faster to read. */
export function frameOf(bytes: Uint8Array, level: number): Uint8Array {
  const frame = compress(bytes, level);
  return frame.length <= (1 - limits.compressionGainFractionMin) * bytes.length ? frame : rawFrame(bytes);
}

/** Like `frameOf`, for an upload to a cache, where even a small gain raises the hit rate. Writes to the start of `target`. */
export function uploadFrameOf(block: Uint8Array, target: Uint8Array): Uint8Array {
  const frame = compressInto(target, block, limits.uploadCompressionLevel);
  // libzstd has made a raw frame itself if the block does not shrink at all.
  return frame.length > block.length || uploadShrinks(frame.length, block.length) ? frame : rawFrame(block, target);
}

/** The space that `uploadFrameOf` needs for all blocks of so many bytes. */
export function uploadFramesBytesMax(size: number): number {
  return size + blockCount(size) * (frameBytesMax(blockBytes) - blockBytes);
}

export function uploadShrinks(storedSize: number, size: number): boolean {
  return storedSize <= (1 - limits.uploadCompressionGainFractionMin) * size;
}

/** Compresses a few evenly spaced samples, so that incompressible blobs cost little. */
export async function samplesShrink(source: Source): Promise<boolean> {
  const { size } = source.digest;
  const { compressionSampleBytes, compressionSampleSpacingBytes, compressionSamplesCountMax } = limits;
  const count = Math.min(1 + Math.ceil(size / compressionSampleSpacingBytes), compressionSamplesCountMax);
  let compressedBytes = 0;
  for (let i = 0; i < count; i++) {
    const start = Math.floor(((i + 0.5) / count) * (size - compressionSampleBytes));
    const sample = await source.read({ start, end: start + compressionSampleBytes });
    compressedBytes += compress(sample, limits.transientCompressionLevel).length;
  }
  return compressedBytes <= (1 - limits.compressionSampleGainFractionMin) * count * compressionSampleBytes;
}
