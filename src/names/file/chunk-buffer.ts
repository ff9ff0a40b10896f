// Buffers one incoming chunk. It grows on demand, so that many slow uploads use little memory. Growth beyond
// `bufferedChunkBytesMin` is charged to a shared budget.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import { fileLimits } from '../../base/limits/file.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { kib } from '../../base/units.js';

const noBytes = new Uint8Array(0);
/** Bytes of a chunk that an upload may buffer without a grant from the memory budget. */
const bufferedChunkBytesMin = 64 * kib;

export class ChunkBuffer {
  #buffer: Uint8Array = noBytes;
  #length = 0;
  #taken = 0;

  constructor(private readonly budget: ByteBudget) {}

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Copies the bytes into the buffer. Returns false if the size limit or the budget does not allow it. */
  append(bytes: Uint8Array): boolean {
    const needed = this.#length + bytes.length;
    if (needed > this.#buffer.length && !this.#grow(needed)) return false;
    this.#buffer.set(bytes, this.#length);
    this.#length = needed;
    return true;
  }

  #grow(needed: number): boolean {
    const { bufferedChunkBytesMax: most } = fileLimits;
    if (needed > most) return false;
    const size = Math.min(Math.max(needed, 2 * this.#buffer.length), most);
    const more = Math.max(0, size - bufferedChunkBytesMin) - this.#taken;
    if (!this.budget.take(more)) return false;
    this.#taken += more;
    const grown = takeBuffer(size);
    grown.set(this.bytes);
    this.#replaceBuffer(grown);
    return true;
  }

  #replaceBuffer(next: Uint8Array): void {
    if (this.#buffer !== noBytes) returnBuffer(this.#buffer);
    this.#buffer = next;
  }

  /** Empties the buffer, but keeps its memory for reuse. */
  clear(): void {
    this.#length = 0;
  }

  /** Returns the memory to the budget and the pool. Idempotent. */
  release(): void {
    this.budget.give(this.#taken);
    this.#taken = 0;
    this.#replaceBuffer(noBytes);
    this.#length = 0;
  }
}
