// Zstandard compression of bytes in memory. All functions are synchronous and work in any thread. 64 KiB take about a third
// of a millisecond, so callers work in pieces of that order.

import { assert } from '../../base/errors.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { type Frame, frameBytesMax, invalidZstd, splitFrames } from './frame-format.js';
import { zstdEngine } from './zstd-engine.js';

export { rawFrame } from './frame-format.js';

/** Returns one frame that declares its content size. The caller owns the result. */
export function compress(bytes: Uint8Array, level: number): Uint8Array {
  const target = takeBuffer(frameBytesMax(bytes.length));
  const frame = compressInto(target, bytes, level).slice();
  returnBuffer(target);
  return frame;
}

/** Like `compress`, into the start of `target`, which must have at least `frameBytesMax` bytes. */
export function compressInto(target: Uint8Array, bytes: Uint8Array, level: number): Uint8Array {
  const lengthMax = frameBytesMax(bytes.length);
  assert(target.length >= lengthMax, 'the target is large enough for any frame');
  return target.subarray(0, zstdEngine.compress(bytes, level, target.subarray(0, lengthMax)));
}

/**
 * Decompresses one or more frames that hold exactly `sizeBytes`, into the start of `target` if it is given. Throws
 * `invalid_argument` for any other input, without producing more than `sizeBytes`.
 */
export function decompress(frames: Uint8Array, sizeBytes: number, target?: Uint8Array): Uint8Array {
  assert(target === undefined || target.length >= sizeBytes, 'the target is large enough for the content');
  const content = target?.subarray(0, sizeBytes) ?? new Uint8Array(sizeBytes);
  const filled = decompressInto(content, splitFrames(frames));
  if (filled === undefined) throw invalidZstd(`the content is longer than ${sizeBytes} bytes`);
  if (filled.length < sizeBytes) throw invalidZstd(`the content has ${filled.length} bytes instead of ${sizeBytes}`);
  return content;
}

/** Like `decompress`, for content of unknown size. Returns undefined if it is longer than `sizeBytesMax`. */
export function decompressAtMost(frames: Uint8Array, sizeBytesMax: number): Uint8Array | undefined {
  let capacity = 0;
  for (const { contentBytesMax } of splitFrames(frames)) capacity += contentBytesMax;
  return decompressInto(new Uint8Array(Math.min(capacity, sizeBytesMax)), splitFrames(frames));
}

/** Returns the filled part of `target`, or undefined if the content does not fit. */
function decompressInto(target: Uint8Array, frames: Iterable<Frame>): Uint8Array | undefined {
  let offset = 0;
  for (const frame of frames) {
    const part = decompressFrame(frame, target.subarray(offset));
    if (part === undefined) return undefined;
    offset += part.length;
  }
  return target.subarray(0, offset);
}

/** Returns the filled start of `target`, or undefined if the content does not fit. */
export function decompressFrame({ bytes, contentBytesMax }: Frame, target: Uint8Array): Uint8Array | undefined {
  let length: number | undefined;
  try {
    length = zstdEngine.decompressFrame(bytes, target.subarray(0, contentBytesMax));
  } catch (error) {
    throw invalidZstd('a frame is damaged', error);
  }
  if (length !== undefined) return target.subarray(0, length);
  if (contentBytesMax <= target.length) throw invalidZstd('a frame exceeds its declared size');
  return undefined;
}
