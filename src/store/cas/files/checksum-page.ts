// An in-memory page of a large blob's checksum table. The first partial read of a block reads and verifies the whole
// block, and caches a checksum for each of its pieces. Later partial reads then read and verify only the pieces they
// touch. Piece checksums are cached only if they combine to the block's, so they are as trustworthy as the table.

import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { crc32 } from '../../../base/node/crc32.js';
import type { ByteRange } from '../../../base/range.js';
import { kib } from '../../../base/units.js';
import { blockMatches, readChecksum } from '../../../lib/log/block-checksums.js';

const { blockBytes } = storeLimits;
/** Granularity of cached checksums within a block, so that a range need not verify its edge blocks in full. */
export const blockPieceBytes = 4 * kib;
const piecesInBlock = blockBytes / blockPieceBytes;

/** The most memory that a page of this many blocks takes. */
export function checksumPageBytes(blocks: number): number {
  return 4 * blocks * (1 + piecesInBlock);
}

export class ChecksumPage {
  /** The checksums of each block's pieces; 0 if unknown. A block with a true 0 is always verified whole. */
  #pieces: Uint32Array | undefined;
  readonly #blocks: number;

  constructor(
    readonly firstBlock: number,
    readonly table: Uint8Array,
    /** Whether there is memory for the checksums of pieces. */
    readonly remembersPieces: boolean,
  ) {
    this.#blocks = table.length / 4;
  }

  covers(firstBlock: number, blockEnd: number): boolean {
    return firstBlock >= this.firstBlock && blockEnd <= this.firstBlock + this.#blocks;
  }

  /** The range to read to verify `range`: rounded to whole blocks, or to pieces whose checksums are known. */
  extent({ start, end }: ByteRange, size: number): ByteRange {
    const startUnit = this.#unit(Math.floor(start / blockBytes));
    const endUnit = this.#unit(Math.floor((end - 1) / blockBytes));
    return { start: start - (start % startUnit), end: Math.min(Math.ceil(end / endUnit) * endUnit, size) };
  }

  /**
   * Verifies the bytes read for a range's extent, and caches the piece checksums of partly covered blocks. Throws
   * `corrupt`, naming `what`, on a mismatch.
   */
  verify(bytes: Uint8Array, extent: ByteRange, range: ByteRange, what: string): void {
    for (let from = extent.start; from < extent.end;) {
      const block = Math.floor(from / blockBytes);
      const to = Math.min((block + 1) * blockBytes, extent.end);
      const run = bytes.subarray(from - extent.start, to - extent.start);
      const isWhole = from % blockBytes === 0 && (run.length === blockBytes || !this.#knows(block));
      const inPart = from < range.start || to > range.end;
      if (!(isWhole ? this.#wholeMatches(block, run, inPart) : this.#piecesMatch(block, from % blockBytes, run))) {
        throw new CairnError('corrupt', `${what} is damaged: block ${block} has a wrong checksum`);
      }
      from = to;
    }
  }

  #unit(block: number): number {
    return this.#knows(block) ? blockPieceBytes : blockBytes;
  }

  #knows(block: number): boolean {
    const pieces = this.#pieces;
    if (pieces === undefined) return false;
    const at = piecesInBlock * (block - this.firstBlock);
    for (let piece = 0; piece < piecesInBlock; piece++) if (pieces[at + piece] === 0) return false;
    return true;
  }

  #wholeMatches(block: number, bytes: Uint8Array, inPart: boolean): boolean {
    const index = block - this.firstBlock;
    // The last block may be short, and is then checked as a whole.
    if (!inPart || !this.remembersPieces || bytes.length < blockBytes) return blockMatches(bytes, this.table, index);
    const pieces = new Uint32Array(piecesInBlock);
    let whole = 0;
    for (let piece = 0; piece < piecesInBlock; piece++) {
      const checksum = crc32(bytes.subarray(piece * blockPieceBytes, (piece + 1) * blockPieceBytes));
      pieces[piece] = checksum;
      whole = (passPiece(whole) ^ checksum) >>> 0;
    }
    if (whole !== readChecksum(this.table, index)) return false;
    this.#pieces ??= new Uint32Array(piecesInBlock * this.#blocks);
    this.#pieces.set(pieces, piecesInBlock * index);
    return true;
  }

  #piecesMatch(block: number, offset: number, bytes: Uint8Array): boolean {
    const first = piecesInBlock * (block - this.firstBlock) + offset / blockPieceBytes;
    const end = first + bytes.length / blockPieceBytes;
    let expected = 0;
    for (let piece = first; piece < end; piece++) expected = passPiece(expected) ^ this.#pieces![piece]!;
    return crc32(bytes) === expected >>> 0;
  }
}

/**
 * CRC-32 is linear: the checksum of a concatenation is that of the second run, XORed with that of the first advanced
 * over as many zero bytes as the second has. This table advances each byte of a checksum over one piece.
 */
let passing: Uint32Array | undefined;

function passPiece(checksum: number): number {
  passing ??= passingTable();
  return (
    passing[checksum & 255]! ^
    passing[256 + ((checksum >>> 8) & 255)]! ^
    passing[512 + ((checksum >>> 16) & 255)]! ^
    passing[768 + (checksum >>> 24)]!
  );
}

function passingTable(): Uint32Array {
  const zeros = new Uint8Array(blockPieceBytes);
  const ofZeros = crc32(zeros);
  const table = new Uint32Array(4 * 256);
  for (let byte = 0; byte < 4; byte++) {
    for (let bit = 0; bit < 8; bit++) {
      const passed = (crc32(zeros, (1 << (8 * byte + bit)) >>> 0) ^ ofZeros) >>> 0;
      const span = 1 << bit;
      for (let value = 0; value < span; value++) {
        table[256 * byte + span + value] = (table[256 * byte + value]! ^ passed) >>> 0;
      }
    }
  }
  return table;
}
