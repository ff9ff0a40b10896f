// The Gear rolling hash with which FastCDC finds boundaries. Its WebAssembly implementation and the JavaScript fallback
// give identical results.

import type { Halves } from './gear-table.js';

/** The hash depends only on the bytes since the last `reset`. */
export interface GearHash {
  reset(): void;
  /**
   * Hashes the bytes from `start` to `end`, whose count must be even. Returns the position of the first byte after
   * which all masked bits of the hash are zero, or `end` if there is none.
   */
  find(bytes: Uint8Array, start: number, end: number, mask: Halves): number;
}
