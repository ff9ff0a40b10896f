// Joins pieces in pooled memory. Its capacity follows the bytes that have arrived, so a sender cannot reserve memory by
// declaring a length.

import { memoryLimits } from '../limits/memory.js';
import { returnBuffer, takeBuffer } from './buffers.js';

const noBytes = new Uint8Array(0);

export class GrowingBuffer {
  length = 0;
  #buffer: Uint8Array | undefined;

  /** Valid until the next `append` or `release`. */
  get bytes(): Uint8Array {
    const buffer = this.#buffer ?? noBytes;
    return buffer.length === this.length ? buffer : buffer.subarray(0, this.length);
  }

  /** `lengthMax` bounds the final length. The capacity grows fourfold, in steps that end exactly there. */
  append(piece: Uint8Array, lengthMax: number): void {
    if (piece.length === 0) return;
    const needed = this.length + piece.length;
    if (this.#buffer === undefined || needed > this.#buffer.length) {
      let capacity = Math.max(needed, lengthMax);
      while (capacity / 4 >= Math.max(needed, memoryLimits.pooledBufferBytesMin)) capacity = Math.ceil(capacity / 4);
      const grown = takeBuffer(capacity);
      if (this.#buffer !== undefined) {
        grown.set(this.bytes);
        returnBuffer(this.#buffer);
      }
      this.#buffer = grown;
    }
    this.#buffer.set(piece, this.length);
    this.length = needed;
  }

  /** Empties the buffer, and returns its memory. */
  release(): void {
    if (this.#buffer !== undefined) returnBuffer(this.#buffer);
    this.#buffer = undefined;
    this.length = 0;
  }
}
