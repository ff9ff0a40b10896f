// A blocked Bloom filter of hashes (Putze, Sanders and Singler 2007): each hash sets eight bits in one block of cache
// line size. The filter never grows and cannot remove hashes; to drop stale ones, build a new filter.
//
// The false positive rate is about 1 in 80 at ten bits per hash, and 1 in 9 at five.

import type { BlobHash } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';

const wordsPerBlock = 16;
export const filterBlockBytes = 4 * wordsPerBlock;
const uint32Unit = 2 ** -32;

export class BlobFilter {
  /** The bits, for saving and loading. */
  readonly bytes: Uint8Array<SharedArrayBuffer>;
  readonly #words: Uint32Array<SharedArrayBuffer>;
  readonly #blockCount: number;
  /** How many times a hash was added, including hashes whose blobs are gone by now. */
  addedCount = 0;

  /** The size is a multiple of `filterBlockBytes`. */
  constructor(byteLength: number) {
    assert(byteLength > 0 && byteLength % filterBlockBytes === 0, 'a filter is made of whole blocks');
    const buffer = new SharedArrayBuffer(byteLength);
    this.bytes = new Uint8Array(buffer);
    this.#words = new Uint32Array(buffer);
    this.#blockCount = byteLength / filterBlockBytes;
  }

  add(hash: BlobHash): void {
    const words = this.#words;
    const block = this.#blockOf(hash);
    const a = word(hash, 20);
    const b = word(hash, 24);
    const c = word(hash, 28);
    setBit(words, block, a);
    setBit(words, block, a >>> 9);
    setBit(words, block, a >>> 18);
    setBit(words, block, b);
    setBit(words, block, b >>> 9);
    setBit(words, block, b >>> 18);
    setBit(words, block, c);
    setBit(words, block, c >>> 9);
    this.addedCount++;
  }

  /** False only if the hash was never added. */
  mayHold(hash: BlobHash): boolean {
    const words = this.#words;
    const block = this.#blockOf(hash);
    const a = word(hash, 20);
    if (!(hasBit(words, block, a) && hasBit(words, block, a >>> 9) && hasBit(words, block, a >>> 18))) return false;
    const b = word(hash, 24);
    if (!(hasBit(words, block, b) && hasBit(words, block, b >>> 9) && hasBit(words, block, b >>> 18))) return false;
    const c = word(hash, 28);
    return hasBit(words, block, c) && hasBit(words, block, c >>> 9);
  }

  /** The first word of the hash's block. Ignores the hash's first bytes, which all blobs of a node may share. */
  #blockOf(hash: BlobHash): number {
    return Math.floor((word(hash, 16) >>> 0) * uint32Unit * this.#blockCount) * wordsPerBlock;
  }
}

/** The low nine bits choose a bit of the block. */
function setBit(words: Uint32Array, block: number, choice: number): void {
  words[block + ((choice >>> 5) & 15)]! |= 1 << (choice & 31);
}

function hasBit(words: Uint32Array, block: number, choice: number): boolean {
  return (words[block + ((choice >>> 5) & 15)]! & (1 << (choice & 31))) !== 0;
}

function word(bytes: Uint8Array, offset: number): number {
  return bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24);
}
