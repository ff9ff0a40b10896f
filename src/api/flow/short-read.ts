// Which ranges a handler reads in one step, and the memory that such a read needs.

import { memoryLimits } from '../../base/limits/memory.js';
import type { ByteRange } from '../../base/range.js';
import { kib } from '../../base/units.js';

/** Buffer for a range of up to one block, which can touch two, or three where chunks meet. */
const shortRangeBufferBytes = 192 * kib;

export function isShort({ start, end }: ByteRange): boolean {
  return end - start <= memoryLimits.firstReadBytes;
}

/** Enough for the blocks that any short range touches in content of this size. */
export function shortScratchBytes(size: number): number {
  return Math.min(size, shortRangeBufferBytes);
}
