// Reads ranges of a blob that is stored as one zstd frame per block, for any number of concurrent readers.

import { joinInto } from '../../../base/bytes.js';
import type { Digest } from '../../../base/digest.js';
import { savingsLimits } from '../../../base/limits/savings.js';
import { storeLimits } from '../../../base/limits/store.js';
import { withBuffer } from '../../../base/node/buffers.js';
import type { ByteRange } from '../../../base/range.js';
import { frameBytesMax } from '../../../lib/zstd/frame-format.js';
import { frameOf } from './compress-blob.js';
import { decodeFrame, decodeFrameCached } from './decode-frame.js';
import type { StoredFrames } from './stored-frames.js';

const { blockBytes } = storeLimits;

/** Shared by all reads, since decoding is synchronous. */
const partialBlock = new Uint8Array(blockBytes);

/** A block that a range touches. */
interface TouchedBlock {
  readonly block: number;
  readonly frame: Uint8Array;
  /** The bytes of the block that are in the range, relative to the block. */
  readonly from: number;
  readonly to: number;
  readonly isWhole: boolean;
}

export class CompressedBlob {
  #closing: Promise<void> | undefined;

  constructor(
    readonly digest: Digest,
    private readonly frames: StoredFrames,
  ) {}

  /** Like `BlobHandle.read`. */
  read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    return this.#withBlocks(range, (blocks) => this.#decode(blocks, range, scratch));
  }

  #decode(blocks: readonly TouchedBlock[], range: ByteRange, scratch: Uint8Array | undefined): Uint8Array {
    const length = range.end - range.start;
    const bytes =
      scratch !== undefined && scratch.length >= length
        ? scratch.subarray(0, length)
        : new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
    let at = 0;
    // The blocks of longer reads would only flush the cache, and so would the last piece of each download.
    const isLastPiece = range.end === this.digest.size && range.start % blockBytes === 0;
    const isCached = (length < blockBytes && !isLastPiece) || this.digest.size <= blockBytes;
    for (const { block, frame, from, to, isWhole } of blocks) {
      if (isCached) bytes.set(decodeFrameCached(this.digest, block, frame).subarray(from, to), at);
      else if (isWhole) decodeFrame(this.digest, block, frame, bytes.subarray(at));
      else bytes.set(decodeFrame(this.digest, block, frame, partialBlock).subarray(from, to), at);
      at += to - from;
    }
    return bytes;
  }

  /** Like `BlobHandle.readCompressed`. */
  readCompressed(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    const frameFor = ({ block, frame, from, to, isWhole }: TouchedBlock) =>
      isWhole
        ? frame
        : frameOf(
            decodeFrameCached(this.digest, block, frame).subarray(from, to),
            savingsLimits.transientCompressionLevel,
          );
    return this.#withBlocks(range, (blocks) => joinInto(scratch, blocks.map(frameFor)));
  }

  /** The frames are valid only during `use`. */
  #withBlocks(range: ByteRange, use: (blocks: readonly TouchedBlock[]) => Uint8Array): Promise<Uint8Array> {
    // The read of a record is aligned to the record's own blocks, which may add one at each end.
    const blocksMax = Math.ceil(range.end / blockBytes) - Math.floor(range.start / blockBytes) + 2;
    const bytesMax = Math.min(this.digest.size, blocksMax * frameBytesMax(blockBytes));
    return withBuffer(bytesMax, async (buffer) => use(await this.#touchedBy(range, buffer)));
  }

  async #touchedBy({ start, end }: ByteRange, scratch: Uint8Array): Promise<TouchedBlock[]> {
    if (start === end) return [];
    const firstBlock = Math.floor(start / blockBytes);
    const frames = await this.frames.read(firstBlock, Math.ceil(end / blockBytes), scratch);
    return frames.map((frame, index) => {
      const block = firstBlock + index;
      const offset = block * blockBytes;
      const length = Math.min(blockBytes, this.digest.size - offset);
      const [from, to] = [Math.max(0, start - offset), Math.min(length, end - offset)];
      return { block, frame, from, to, isWhole: to - from === length };
    });
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.frames.close();
    return this.#closing;
  }
}
