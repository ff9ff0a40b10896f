// Keeps large buffers for whoever needs one next. New memory costs page faults, and counts for the garbage collector, which then runs
// more often. A buffer that is never given back is merely not used again.

import { limits } from '../limits.js';

/** Unused buffers by the logarithm of their length, which is a power of two. */
const spares: Buffer[][] = Array.from({ length: 32 }, () => []);
let spareBytes = 0;

/** A buffer with arbitrary contents. */
export function takeBuffer(length: number): Buffer {
  const power = 32 - Math.clz32(Math.max(length, 1) - 1);
  const spare = spares[power]!.pop();
  if (spare !== undefined) spareBytes -= spare.length;
  return (spare ?? Buffer.allocUnsafeSlow(2 ** power)).subarray(0, length);
}

/** Takes a buffer of `takeBuffer` back. Nobody may read or write it after this. */
export function giveBuffer({ buffer }: Buffer): void {
  if (spareBytes + buffer.byteLength > limits.bufferPoolBytesMax) return;
  spareBytes += buffer.byteLength;
  spares[31 - Math.clz32(buffer.byteLength)]!.push(Buffer.from(buffer));
}
