// A buffer pool for reassembling large messages. Fresh memory for each would cause page faults, and a full V8 garbage
// collection every few messages. Buffer sizes halve from the maximum downwards, so a buffer is less than twice as large
// as its message.

import { BufferPool } from '../../../base/async/buffer-pool.js';
import { limits } from '../../../base/limits.js';

export class MessageMemory {
  readonly #pool = new BufferPool(limits.fastPathPoolBytesMax);

  /** Returns a plain Uint8Array, because a message may get thousands of views, and those of a Buffer cost much more. */
  join(runs: readonly Uint8Array[]): Uint8Array {
    let length = 0;
    for (const run of runs) length += run.length;
    const memory = this.#take(length);
    let at = 0;
    for (const run of runs) {
      memory.set(run, at);
      at += run.length;
    }
    return memory.subarray(0, length);
  }

  #take(length: number): Uint8Array {
    if (length < limits.fastPathPooledBufferBytesMin || length > limits.fastPathPooledBufferBytesMax)
      return new Uint8Array(length);
    return this.#pool.take(pieceBytes(length));
  }

  /** The message must not be used afterwards. */
  release({ buffer }: Uint8Array): void {
    if (buffer.byteLength > limits.fastPathPooledBufferBytesMax || pieceBytes(buffer.byteLength) !== buffer.byteLength)
      return;
    this.#pool.give(new Uint8Array(buffer));
  }
}

/** The smallest buffer size that holds `length` bytes. */
function pieceBytes(length: number): number {
  let bytes: number = limits.fastPathPooledBufferBytesMax;
  while (bytes / 2 >= Math.max(length, limits.fastPathPooledBufferBytesMin)) bytes /= 2;
  return bytes;
}
