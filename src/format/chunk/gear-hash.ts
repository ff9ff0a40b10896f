// The rolling hash that FastCDC looks for borders with. Two implementations give the same answers: WebAssembly where
// there is any, plain JavaScript elsewhere.

import type { Halves } from './gear-table.js';

/** Hashes the bytes of one chunk after another. The hash depends only on the bytes since `reset`. */
export interface GearHash {
  /** Forgets the bytes so far. */
  reset(): void;
  /**
   * Takes in the bytes from `start` to `end`, an even number of them. Stops at the first byte after
   * which no bit of the mask is set in the hash, and returns its position; `end` if there is none.
   */
  find(bytes: Uint8Array, start: number, end: number, mask: Halves): number;
}
