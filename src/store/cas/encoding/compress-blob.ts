// Compresses a blob for storage: each block of 64 KiB becomes one independent zstd frame, so a range decompresses only
// the blocks that it touches. A block that does not shrink becomes a raw frame. The concatenated frames are an ordinary
// zstd stream. A conversion decompresses and hashes its frames, so a wrong copy never replaces a good one.

import { formatHash, hashesEqual } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { savingsLimits } from '../../../base/limits/savings.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import { gib, kib } from '../../../base/units.js';
import { createHasher } from '../../../lib/blake3/hasher.js';
import { blockCount } from '../../../lib/log/block-checksums.js';
import { frameBytesMax } from '../../../lib/zstd/frame-format.js';
import { compress, compressInto, decompress, rawFrame } from '../../../lib/zstd/zstd.js';
import type { Pause } from './encodable-store.js';
import { FrameTable } from './frame-table.js';

const { blockBytes } = storeLimits;
const compressionSamplesCountMax = 32;
/** The zstd level of stored frames. Higher levels save little more in blocks of 64 KiB. */
const storedCompressionLevel = 3;
/** The zstd level with which a cache compresses uploads, and the least gain that it takes. */
const uploadCompressionLevel = 2;
const uploadCompressionGainFractionMin = 1 / 32;
/** The sizes of blobs that may be compressed. The upper limit bounds the frame table, at 12 MiB. */
export const compressedBlobBytesMin = kib;
const compressedBlobBytesMax = 64 * gib;
/** A block or a blob stays plain unless compression saves this fraction of it. */
export const compressionGainFractionMin = 1 / 8;

type Source = Pick<BlobHandle, 'digest' | 'read' | 'willRead'> & {
  readonly verifiedFrames?: AsyncIterable<Uint8Array>;
};

export function isCompressibleSize(size: number): boolean {
  return size >= compressedBlobBytesMin && size <= compressedBlobBytesMax;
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
  const storedSizeMax = (1 - compressionGainFractionMin) * size;
  const table = FrameTable.empty(blockCount(size));
  const decoded = new Uint8Array(Math.min(size, blockBytes));
  const hasher = createHasher();
  let isHashed = false;
  try {
    source.willRead?.({ start: 0, end: size });
    for (let start = 0; start < size; start += storeLimits.readBytesMax) {
      const piece = await source.read({ start, end: Math.min(start + storeLimits.readBytesMax, size) });
      const frames: Uint8Array[] = [];
      for (let at = 0; at < piece.length; at += blockBytes) {
        await pause();
        const block = piece.subarray(at, at + blockBytes);
        const frame = frameOf(block, storedCompressionLevel);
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
  return frame.length <= (1 - compressionGainFractionMin) * bytes.length ? frame : rawFrame(bytes);
}

/** Like `frameOf`, for an upload to a cache, where even a small gain raises the hit rate. Writes to the start of `target`. */
export function uploadFrameOf(block: Uint8Array, target: Uint8Array): Uint8Array {
  const frame = compressInto(target, block, uploadCompressionLevel);
  // libzstd has made a raw frame itself if the block does not shrink at all.
  return frame.length > block.length || uploadShrinks(frame.length, block.length) ? frame : rawFrame(block, target);
}

/** The space that `uploadFrameOf` needs for all blocks of so many bytes. */
export function uploadFramesBytesMax(size: number): number {
  return size + blockCount(size) * (frameBytesMax(blockBytes) - blockBytes);
}

export function uploadShrinks(storedSize: number, size: number): boolean {
  return storedSize <= (1 - uploadCompressionGainFractionMin) * size;
}

export async function samplesShrink(source: Source): Promise<boolean> {
  return (await estimateSaving(source)) > 0;
}

/** Compresses a few evenly spaced samples, so that incompressible blobs cost little. Returns 0 if the gain is too small. */
export async function estimateSaving(source: Source): Promise<number> {
  const { size } = source.digest;
  if (size <= blockBytes) {
    return Math.max(0, size - frameOf(await source.read({ start: 0, end: size }), storedCompressionLevel).length);
  }
  const { compressionSampleBytes, compressionSampleSpacingBytes } = savingsLimits;
  const count = Math.min(1 + Math.ceil(size / compressionSampleSpacingBytes), compressionSamplesCountMax);
  let compressedBytes = 0;
  for (let i = 0; i < count; i++) {
    const start = Math.floor(((i + 0.5) / count) * (size - compressionSampleBytes));
    const sample = await source.read({ start, end: start + compressionSampleBytes });
    compressedBytes += compress(sample, savingsLimits.transientCompressionLevel).length;
  }
  const gain = 1 - compressedBytes / (count * compressionSampleBytes);
  return gain < savingsLimits.compressionSampleGainFractionMin ? 0 : Math.ceil(gain * size);
}
