// A queue of received bytes. A consumer that keeps up reads them from the socket's buffer. Only the bytes that it leaves
// are copied, into pooled blocks, so memory use depends on the number of bytes and not on how the sender has split them.

import { kib } from '../units.js';
import { returnBuffer, takeBuffer } from './buffers.js';

/** The blocks in which a request's bytes wait for their consumer. */
const queueBlockBytesMax = 64 * kib;

export class ByteQueue {
  length = 0;
  /** The oldest bytes: from `#start` in the first block to `#end` in the last. */
  readonly #blocks: Uint8Array[] = [];
  #start = 0;
  #end = 0;
  #keptBytes = 0;
  /** The end of this piece has the bytes that follow those of the blocks. */
  #borrowed: Uint8Array | undefined;

  /** The piece must stay valid until its bytes are taken, or until `keep`. */
  push(piece: Uint8Array): void {
    if (this.length > this.#keptBytes) this.keep();
    this.#borrowed = piece;
    this.length += piece.length;
  }

  /** Takes up to `bytesMax` bytes; undefined if there are none. Bytes that were kept are valid until the next call. */
  take(bytesMax: number): Uint8Array | undefined {
    if (this.length === 0) return undefined;
    const run = this.#keptBytes > 0 ? this.#takeKept(bytesMax) : this.#takeBorrowed(bytesMax);
    this.length -= run.length;
    return run;
  }

  #takeKept(bytesMax: number): Uint8Array {
    if (this.#start === this.#blocks[0]!.length) {
      returnBuffer(this.#blocks.shift()!);
      this.#start = 0;
    }
    const run = this.#blocks[0]!.subarray(this.#start, this.#start + Math.min(bytesMax, this.#keptBytes));
    this.#start += run.length;
    this.#keptBytes -= run.length;
    return run;
  }

  #takeBorrowed(bytesMax: number): Uint8Array {
    const piece = this.#borrowed!;
    const start = piece.length - this.length;
    return start === 0 && bytesMax >= piece.length ? piece : piece.subarray(start, start + bytesMax);
  }

  /** Copies the rest of the last piece, and returns the blocks of an empty queue to the pool. */
  keep(): void {
    if (this.#keptBytes === 0) this.#returnBlocks();
    while (this.#keptBytes < this.length) {
      const restBytes = this.length - this.#keptBytes;
      let block = this.#blocks.at(-1);
      if (block === undefined || this.#end === block.length) {
        block = takeBuffer(Math.min(this.length, queueBlockBytesMax));
        this.#blocks.push(block);
        this.#end = 0;
      }
      const piece = this.#borrowed!;
      const start = piece.length - restBytes;
      const count = Math.min(restBytes, block.length - this.#end);
      block.set(count === piece.length ? piece : piece.subarray(start, start + count), this.#end);
      this.#end += count;
      this.#keptBytes += count;
    }
    this.#borrowed = undefined;
  }

  /** Drops all bytes. */
  clear(): void {
    this.length = 0;
    this.#keptBytes = 0;
    this.keep();
  }

  #returnBlocks(): void {
    while (this.#blocks.length > 0) returnBuffer(this.#blocks.pop()!);
    this.#start = 0;
  }
}
