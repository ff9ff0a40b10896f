// Double buffering for a reader that is done with piece N when it requests piece N + 2. Reusing memory is much cheaper
// than reading into fresh memory.

import { limits } from '../limits.js';
import type { ByteRange } from '../range.js';
import { giveBuffer, takeBuffer } from './large-buffers.js';

export class BufferPair {
  #last: Buffer | undefined;
  #done: Buffer | undefined;

  /**
   * Returns a buffer for all blocks that the range touches in a blob of this size. Returns undefined for a short range,
   * whose buffer is cheap to allocate and may outlive the reader.
   */
  scratchFor({ start, end }: ByteRange, size: number): Uint8Array | undefined {
    const length = Math.min(blockEnd(end), size) - blockStart(start);
    if (length <= limits.firstReadBytes) return undefined;
    const done = this.#done;
    const isEnough = done !== undefined && done.length >= length;
    if (done !== undefined && !isEnough) giveBuffer(done);
    const buffer = isEnough ? done : takeBuffer(length);
    this.#done = this.#last;
    this.#last = buffer;
    return buffer;
  }

  /** Returns both buffers to the pool. The reader must be done with all pieces. */
  giveBack(): void {
    for (const buffer of [this.#last, this.#done]) if (buffer !== undefined) giveBuffer(buffer);
    this.forget();
  }

  forget(): void {
    this.#last = undefined;
    this.#done = undefined;
  }
}

/** Start of the block that contains a position. */
export function blockStart(position: number): number {
  return position - (position % limits.blockBytes);
}

function blockEnd(position: number): number {
  return blockStart(position + limits.blockBytes - 1);
}
