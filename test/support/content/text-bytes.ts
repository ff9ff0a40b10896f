// Test data that compresses to about half, and has no repeats that chunking could find.

import type { SeededRandom } from '../simulation/random.js';

export function textBytes(random: SeededRandom, size: number): Buffer {
  return Buffer.from(Buffer.from(random.bytes(Math.ceil(size / 2))).toString('hex')).subarray(0, size);
}

/** The same bytes with a few more in the middle. */
export function withInsertion(bytes: Uint8Array, insertion = 'an edit'): Buffer {
  const middle = bytes.length >> 1;
  return Buffer.concat([bytes.subarray(0, middle), Buffer.from(insertion), bytes.subarray(middle)]);
}
