// The memory of prefetched pages: a first-fit allocator over one buffer that all threads can read. Reuse avoids the page
// faults and garbage collections of fresh buffers. Only the pages that have been used take physical memory.

import { bucketLimits } from '../../../base/limits/bucket.js';

const { cachePageBytes: pageBytes, prefetchBytesMax } = bucketLimits;

export class PrefetchArena {
  readonly #isUsed = new Uint8Array(prefetchBytesMax / pageBytes);
  #memory: SharedArrayBuffer | undefined;

  /** Undefined if no run of free pages is long enough. */
  take(length: number): Uint8Array | undefined {
    const count = Math.ceil(length / pageBytes);
    for (let first = 0, end = 0; end < this.#isUsed.length;) {
      if (this.#isUsed[end++]) first = end;
      if (end - first < count) continue;
      this.#isUsed.fill(1, first, end);
      this.#memory ??= new SharedArrayBuffer(prefetchBytesMax);
      return new Uint8Array(this.#memory, first * pageBytes, length);
    }
    return undefined;
  }

  /** Frees what `take` has returned. */
  give({ byteOffset, length }: Uint8Array): void {
    this.#isUsed.fill(0, byteOffset / pageBytes, Math.ceil((byteOffset + length) / pageBytes));
  }
}
