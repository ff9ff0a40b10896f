// Zstandard compression of bytes in memory: `node:zlib` where it has it, otherwise WebAssembly. All functions are
// synchronous and work in any thread. 64 KiB take about half a millisecond, so callers work in pieces of that order.

import { concatBytes } from '../../base/bytes.js';
import { assert } from '../../base/errors.js';
import { type Frame, invalidZstd, splitFrames } from './frame-format.js';
import { nodeEngine } from './node-engine.js';
import { wasmEngine } from './wasm-engine.js';
import type { ZstdEngine } from './zstd-engine.js';

export { rawFrame } from './frame-format.js';

export const zstdEngine: ZstdEngine = nodeEngine ?? wasmEngine;

/** Returns one frame that declares its content size. The caller owns the result. */
export function compress(bytes: Uint8Array, level: number): Uint8Array {
  return zstdEngine.compress(bytes, level);
}

/**
 * Decompresses one or more frames that hold exactly `sizeBytes`, into the start of `target` if it is given. Throws
 * `invalid_argument` for any other input, without producing more than `sizeBytes`.
 */
export function decompress(frames: Uint8Array, sizeBytes: number, target?: Uint8Array): Uint8Array {
  assert(target === undefined || target.length >= sizeBytes, 'the target is large enough for the content');
  const content = target?.subarray(0, sizeBytes) ?? new Uint8Array(sizeBytes);
  let offset = 0;
  for (const frame of splitFrames(frames)) {
    const part = decompressFrame(frame, sizeBytes - offset);
    if (part === undefined) throw invalidZstd(`the content is longer than ${sizeBytes} bytes`);
    content.set(part, offset);
    offset += part.length;
  }
  if (offset < sizeBytes) throw invalidZstd(`the content has ${offset} bytes instead of ${sizeBytes}`);
  return content;
}

/** Like `decompress`, for content of unknown size. Returns undefined if it is longer than `sizeBytesMax`. */
export function decompressAtMost(frames: Uint8Array, sizeBytesMax: number): Uint8Array | undefined {
  const parts: Uint8Array[] = [];
  let sizeBytes = 0;
  for (const frame of splitFrames(frames)) {
    const part = decompressFrame(frame, sizeBytesMax - sizeBytes);
    if (part === undefined) return undefined;
    parts.push(new Uint8Array(part));
    sizeBytes += part.length;
  }
  return concatBytes(parts);
}

/** Returns undefined if the content is longer than `sizeBytesMax`. The result is valid only until the next call. */
export function decompressFrame({ bytes, contentBytesMax }: Frame, sizeBytesMax: number): Uint8Array | undefined {
  let content: Uint8Array | undefined;
  try {
    content = zstdEngine.decompressFrame(bytes, Math.min(contentBytesMax, sizeBytesMax));
  } catch (error) {
    throw invalidZstd('a frame is damaged', error);
  }
  if (content === undefined && contentBytesMax <= sizeBytesMax) throw invalidZstd('a frame exceeds its declared size');
  return content;
}
