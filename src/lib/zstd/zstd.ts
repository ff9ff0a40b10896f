// Zstandard compression of bytes in memory: `node:zlib` where it has it, otherwise WebAssembly. All functions are
// synchronous and work in any thread. 64 KiB take about half a millisecond, so callers work in pieces of that order.

import { assert } from '../../base/errors.js';
import { invalidZstd, splitFrames } from './frame-format.js';
import { nodeEngine } from './node-engine.js';
import { wasmEngine } from './wasm-engine.js';

export { rawFrame } from './frame-format.js';

const engine = nodeEngine ?? wasmEngine;

/** Returns one frame that declares its content size. The caller owns the result. */
export function compress(bytes: Uint8Array, level: number): Uint8Array {
  return engine.compress(bytes, level);
}

/**
 * Decompresses one or more frames that hold exactly `sizeBytes`, into the start of `target` if it is given. Throws
 * `invalid_argument` for any other input, without producing more than `sizeBytes`.
 */
export function decompress(frames: Uint8Array, sizeBytes: number, target?: Uint8Array): Uint8Array {
  assert(target === undefined || target.length >= sizeBytes, 'the target has room for the content');
  const content = target?.subarray(0, sizeBytes) ?? new Uint8Array(sizeBytes);
  let offset = 0;
  for (const frame of splitFrames(frames)) {
    let part: Uint8Array;
    try {
      part = engine.decompressFrame(frame, sizeBytes - offset);
    } catch (error) {
      throw invalidZstd(`a frame is damaged, or the content is longer than ${sizeBytes} bytes`, error);
    }
    content.set(part, offset);
    offset += part.length;
  }
  if (offset < sizeBytes) throw invalidZstd(`the content has ${offset} bytes instead of ${sizeBytes}`);
  return content;
}
