// A Bloom filter with one hash function over the IDs of recorded git-lfs objects, in memory that all threads share. Only
// the main thread writes it. The first word says whether the filter is complete; until then every ID passes.

import type { BlobHash } from '../../base/digest.js';
import { mib } from '../../base/units.js';
import { hashWord } from '../../store/gc/hash-set.js';

/** The filter of recorded git-lfs objects. With a million of them, 6 % of other hashes need an exact lookup. */
const lfsFilterBytes = 2 * mib;

export function shareLfsFilter(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(lfsFilterBytes));
}

export class LfsFilter {
  constructor(private readonly words: Int32Array) {}

  setComplete(isComplete: boolean): void {
    Atomics.store(this.words, 0, Number(isComplete));
  }

  add(oid: BlobHash): void {
    Atomics.or(this.words, this.#wordOf(oid), bitOf(oid));
  }

  mayHave(oid: BlobHash): boolean {
    return Atomics.load(this.words, 0) === 0 || (Atomics.load(this.words, this.#wordOf(oid)) & bitOf(oid)) !== 0;
  }

  #wordOf(oid: BlobHash): number {
    return 1 + (hashWord(oid, 0) % (this.words.length - 1));
  }
}

const bitOf = (oid: BlobHash) => 1 << (oid[4]! & 31);
