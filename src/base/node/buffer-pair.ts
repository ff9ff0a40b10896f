// Double buffering for a reader that is done with piece N when it requests piece N + 2.

import { storeLimits } from '../limits/store.js';
import type { ByteRange } from '../range.js';
import type { BufferScope } from './buffer-scope.js';

export class BufferPair {
  #last: Uint8Array | undefined;
  #done: Uint8Array | undefined;

  constructor(private readonly scope: BufferScope) {}

  /** Returns a buffer for reading the range from a blob of this size. */
  scratchFor(range: ByteRange, size: number): Uint8Array {
    const length = scratchBytes(range, size);
    const done = this.#done;
    const isEnough = done !== undefined && done.length >= length;
    if (done !== undefined && !isEnough) this.scope.release(done, true);
    const buffer = isEnough ? done : this.scope.take(length);
    this.#done = this.#last;
    this.#last = buffer;
    return buffer;
  }

  /** Gives up both buffers, which may still be in use. */
  forget(): void {
    for (const buffer of [this.#last, this.#done]) if (buffer !== undefined) this.scope.release(buffer, false);
    this.#last = undefined;
    this.#done = undefined;
  }
}

/** The length of all blocks that the range touches in a blob of this size. */
export function scratchBytes({ start, end }: ByteRange, size: number): number {
  return Math.min(blockStart(end + storeLimits.blockBytes - 1), size) - blockStart(start);
}

/** Like `scratchBytes`, for content whose blocks may start anywhere, as in a file of chunks. */
export function rangeScratchBytes({ start, end }: ByteRange, size: number): number {
  return Math.min(size, end - start + 2 * storeLimits.blockBytes);
}

/** Start of the block that contains a position. */
export function blockStart(position: number): number {
  return position - (position % storeLimits.blockBytes);
}
