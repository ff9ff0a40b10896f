// Two buffers used in turn, for a reader that has finished with a piece when it asks for the one
// after the next. Reading into the same memory again is much cheaper than reading into new memory.

import { limits } from '../limits.js';
import type { ByteRange } from '../range.js';
import { giveBuffer, takeBuffer } from './large-buffers.js';

export class BufferPair {
  #last: Buffer | undefined;
  #done: Buffer | undefined;

  /**
   * Memory for all blocks that a range touches in a blob of this size. Undefined
   * for a short range: its memory is cheap to allocate, and may outlive the reader.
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

  /** Lets others use the memory. The reader must be done with all pieces. */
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
