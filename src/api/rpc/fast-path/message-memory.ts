// Memory for large messages that are put together from their runs, used again once their calls are answered. New memory
// for each would cost page faults, and have the collector go through the whole heap every few messages. A piece has the
// largest length or a half of it, a quarter and so on, so that a message takes less than twice what it needs.

import { BufferPool } from '../../../base/async/buffer-pool.js';
import { limits } from '../../../base/limits.js';

export class MessageMemory {
  readonly #pool = new BufferPool(limits.fastPathPoolBytesMax);

  /** Joins runs into one message. It is a plain array, since a Buffer's views cost much more, and there are thousands of them. */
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

  /** Takes back the memory of a message, which must not be used any more. */
  release({ buffer }: Uint8Array): void {
    if (buffer.byteLength > limits.fastPathPooledBufferBytesMax || pieceBytes(buffer.byteLength) !== buffer.byteLength)
      return;
    this.#pool.give(new Uint8Array(buffer));
  }
}

/** Length of the smallest piece that holds so many bytes. */
function pieceBytes(length: number): number {
  let bytes: number = limits.fastPathPooledBufferBytesMax;
  while (bytes / 2 >= Math.max(length, limits.fastPathPooledBufferBytesMin)) bytes /= 2;
  return bytes;
}
