// A compact hash set and map: about 30 bytes per hash (40 with a value), where a `Set` takes 100. Only the first 16
// bytes of each hash are stored, in an open-addressing table with a load factor of at most 0.75. Entries cannot be
// removed.

import type { BlobHash } from '../../base/digest.js';

const hashWords = 4;
const slotsCountMin = 64;

/** Each slot has `slotWords` words: the hash, and then its value. */
class HashTable {
  /** An all-zero hash marks a free slot: no real hash starts with 16 zero bytes. The slot count is a power of 2. */
  words: Uint32Array;
  size = 0;
  readonly #slotWords: number;
  #slotsCount = slotsCountMin;

  constructor(slotWords: number) {
    this.#slotWords = slotWords;
    this.words = new Uint32Array(slotsCountMin * slotWords);
  }

  /** The offset of the hash's slot; undefined if it has none. */
  find(hash: BlobHash): number | undefined {
    const at = this.#place(hashWord(hash, 0), hashWord(hash, 4), hashWord(hash, 8), hashWord(hash, 12));
    return this.#isTaken(at) ? at : undefined;
  }

  /** Finds or inserts the hash. The returned offset is valid until the next call. */
  take(hash: BlobHash): number {
    const [a, b, c, d] = [hashWord(hash, 0), hashWord(hash, 4), hashWord(hash, 8), hashWord(hash, 12)];
    const at = this.#place(a, b, c, d);
    if (this.#isTaken(at)) return at;
    if (this.size + 1 > this.#slotsCount * 0.75) {
      this.#grow();
      return this.take(hash);
    }
    const words = this.words;
    words[at] = a;
    words[at + 1] = b;
    words[at + 2] = c;
    words[at + 3] = d;
    this.size += 1;
    return at;
  }

  /** The offset of the hash's slot, or of the free slot where it belongs. */
  #place(a: number, b: number, c: number, d: number): number {
    const words = this.words;
    const slotWords = this.#slotWords;
    const last = this.#slotsCount - 1;
    // Listings are sorted, so consecutive hashes share the low bits of `a`, which alone would form long clusters.
    let slot = (a ^ b) & last;
    for (let at = slot * slotWords; this.#isTaken(at); at = slot * slotWords) {
      if (words[at] === a && words[at + 1] === b && words[at + 2] === c && words[at + 3] === d) break;
      slot = (slot + 1) & last;
    }
    return slot * slotWords;
  }

  #isTaken(at: number): boolean {
    const words = this.words;
    return (words[at]! | words[at + 1]! | words[at + 2]! | words[at + 3]!) !== 0;
  }

  #grow(): void {
    const old = this.words;
    this.#slotsCount *= 2;
    this.words = new Uint32Array(2 * old.length);
    for (let from = 0; from < old.length; from += this.#slotWords) {
      const [a, b, c, d] = [old[from]!, old[from + 1]!, old[from + 2]!, old[from + 3]!];
      if ((a | b | c | d) === 0) continue;
      const at = this.#place(a, b, c, d);
      for (let i = 0; i < this.#slotWords; i++) this.words[at + i] = old[from + i]!;
    }
  }
}

export class HashSet {
  readonly #table = new HashTable(hashWords);

  get size(): number {
    return this.#table.size;
  }

  has(hash: BlobHash): boolean {
    return this.#table.find(hash) !== undefined;
  }

  add(hash: BlobHash): void {
    this.#table.take(hash);
  }
}

/** Maps hashes to unsigned 32-bit integers. */
export class HashNumbers {
  readonly #table = new HashTable(hashWords + 1);

  get(hash: BlobHash): number | undefined {
    const at = this.#table.find(hash);
    return at === undefined ? undefined : this.#table.words[at + hashWords];
  }

  set(hash: BlobHash, value: number): void {
    const at = this.#table.take(hash);
    this.#table.words[at + hashWords] = value;
  }
}

export function hashWord(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}
