// The thread's shared pool of large I/O buffers. Capacities are powers of two, so that buffers of similar lengths match.

import { BufferPool } from '../async/buffer-pool.js';
import { limits } from '../limits.js';

const pool = new BufferPool(limits.bufferPoolBytesMax, Buffer.allocUnsafeSlow);

/** Returns a buffer with arbitrary contents. */
export function takeBuffer(length: number): Buffer {
  return Buffer.from(pool.take(2 ** (32 - Math.clz32(Math.max(length, 1) - 1))).buffer, 0, length);
}

/** Returns a buffer from `takeBuffer` to the pool. The caller must not use it afterwards. */
export function giveBuffer({ buffer }: Buffer): void {
  pool.give(new Uint8Array(buffer));
}
