// The memory of one batch: complete chunks, followed by the chunk that is being received. It grows on demand, so that many
// slow uploads use little memory. Growth beyond `freeChunkBytes` is charged to a shared budget.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import { abandonBuffer, returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { kib, mib } from '../../base/units.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import type { ChunkBatch } from './chunk-sink.js';

const noBytes = new Uint8Array(0);
/** What a buffer may take without a grant from the budget. */
export const freeChunkBytes = 64 * kib;
/** Every content-defined chunk fits. A batch of this size still takes only one group commit of the log. */
const chunkBufferBytesMax = 4 * mib;
/** Batches grow only while less of the budget is in use, which leaves the rest to single chunks and other transfers. */
const batchesBudgetBytes = 24 * mib;

export class ChunkBuffer {
  #buffer: Uint8Array = noBytes;
  #chunks: Chunk[] = [];
  /** Where the open chunk starts and ends. */
  #start = 0;
  #end = 0;
  #grantedBytes = 0;

  /** The buffer grows beyond `expectedBytes` only if it must. After a full batch, it `startsLarge`. */
  constructor(
    private readonly budget: ByteBudget,
    private readonly expectedBytes: number,
    private readonly startsLarge = false,
  ) {}

  get batch(): ChunkBatch {
    return { bytes: this.#buffer.subarray(0, this.#start), chunks: this.#chunks };
  }

  /** Like `batch`, if nothing but `release` follows. */
  get finalBatch(): ChunkBatch {
    return this.#start <= freeChunkBytes ? this.batch : { takeMemory: () => this.#giveAway(), ...this.batch };
  }

  get openChunk(): Uint8Array {
    return this.#buffer.subarray(this.#start, this.#end);
  }

  /** Copies the bytes to the end of the open chunk. Returns false if the size limit or the budget does not allow it. */
  append(bytes: Uint8Array): boolean {
    const needed = this.#end + bytes.length;
    if (needed > this.#buffer.length && !this.#grow(needed)) return false;
    this.#buffer.set(bytes, this.#end);
    this.#end = needed;
    return true;
  }

  /** Adds the open chunk to the batch. */
  endChunk(chunk: Chunk): void {
    this.#chunks.push(chunk);
    this.#start = this.#end;
  }

  /** Forgets the complete chunks, and keeps the open one. */
  dropBatch(): void {
    this.#buffer.copyWithin(0, this.#start, this.#end);
    [this.#chunks, this.#start, this.#end] = [[], 0, this.#end - this.#start];
  }

  /** Empties the buffer, and returns its memory to the budget and the pool. */
  release(): void {
    this.budget.give(this.#grantedBytes);
    [this.#chunks, this.#start, this.#end, this.#grantedBytes] = [[], 0, 0, 0];
    this.#replaceBuffer(noBytes);
  }

  /** Only a single chunk may use the last part of the budget, since a batch can simply end sooner. */
  #grow(needed: number): boolean {
    if (needed > chunkBufferBytesMax) return false;
    const limit = Math.min(needed <= this.expectedBytes ? this.expectedBytes : Infinity, chunkBufferBytesMax);
    const grown = (factor: number) => Math.min(Math.max(needed, factor * this.#buffer.length), limit);
    return (
      this.#resize(this.startsLarge ? limit : grown(8), batchesBudgetBytes) ||
      (this.#start === 0 && this.#resize(grown(2)))
    );
  }

  #resize(size: number, budgetBytesMax?: number): boolean {
    const more = Math.max(0, size - freeChunkBytes) - this.#grantedBytes;
    if (more > 0 && !this.budget.take(more, budgetBytesMax)) return false;
    this.#grantedBytes += more;
    const grown = takeBuffer(size);
    grown.set(this.#buffer.subarray(0, this.#end));
    this.#replaceBuffer(grown);
    return true;
  }

  #giveAway(): ArrayBuffer {
    const given = this.#buffer;
    abandonBuffer(given);
    this.#buffer = noBytes;
    return given.buffer as ArrayBuffer;
  }

  #replaceBuffer(next: Uint8Array): void {
    if (this.#buffer !== noBytes) returnBuffer(this.#buffer);
    this.#buffer = next;
  }
}
