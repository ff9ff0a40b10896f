// The frame table of a compressed blob, or a page of it. For each block it has the end offset of the block's frame (8
// bytes) and the frame's CRC-32 (4 bytes).

import { crc32 } from '../../../base/node/crc32.js';
import { readUint64, writeUint64 } from '../../../base/node/uint64.js';
import { frameEntryBytes } from '../rows/blob-records.js';

export class FrameTable {
  #bytes: Buffer;
  readonly #firstBlock: number;
  /** The block after the last entry. */
  #blockEnd: number;

  /** `bytes` are the entries from `firstBlock` on. */
  constructor(bytes: Uint8Array, firstBlock = 0) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#firstBlock = firstBlock;
    this.#blockEnd = firstBlock + bytes.length / frameEntryBytes;
  }

  /** A table to be filled by `append`. It grows beyond `blocks` if it must. */
  static empty(blocks: number): FrameTable {
    const table = new FrameTable(new Uint8Array(frameEntryBytes * blocks));
    table.#blockEnd = 0;
    return table;
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#offsetOf(this.#blockEnd));
  }

  append(frame: Uint8Array): void {
    const at = this.#offsetOf(this.#blockEnd);
    if (at === this.#bytes.length) {
      const grown = Buffer.alloc(2 * at + frameEntryBytes);
      grown.set(this.#bytes);
      this.#bytes = grown;
    }
    writeUint64(this.#bytes, at, this.storedSize + frame.length);
    this.#bytes.writeUInt32LE(crc32(frame), at + 8);
    this.#blockEnd++;
  }

  /** The end of the last frame. */
  get storedSize(): number {
    return this.startOf(this.#blockEnd);
  }

  /** Whether the frames of blocks [firstBlock, blockEnd) can be located. That takes the entry before them as well. */
  covers(firstBlock: number, blockEnd: number): boolean {
    return Math.max(0, firstBlock - 1) >= this.#firstBlock && blockEnd <= this.#blockEnd;
  }

  startOf(block: number): number {
    return block === 0 ? 0 : readUint64(this.#bytes, this.#offsetOf(block - 1));
  }

  matches(block: number, frame: Uint8Array): boolean {
    return crc32(frame) === this.#bytes.readUInt32LE(this.#offsetOf(block) + 8);
  }

  #offsetOf(block: number): number {
    return frameEntryBytes * (block - this.#firstBlock);
  }
}
