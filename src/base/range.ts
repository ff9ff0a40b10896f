// Byte ranges within a blob. A range that extends past the end is rejected, not clamped.

import { CairnError } from './errors.js';

/** The half-open range of bytes [start, end), inside the blob for which it was resolved. */
export interface ByteRange {
  readonly start: number;
  readonly end: number;
}

const uint64End = 1n << 64n;

/**
 * Resolves a start and an optional length against a blob's size. Without a length, the range extends to the end. `start
 * === size` and a length of 0 give an empty range. Throws `out_of_range` if any byte is outside the blob.
 */
export function resolveRange(size: number, start: number | bigint, length: number | bigint | undefined): ByteRange {
  const first = BigInt(start);
  const count = length === undefined ? BigInt(size) - first : BigInt(length);
  if (first < 0n || first > BigInt(size)) {
    throw new CairnError('out_of_range', `start ${first} is outside the blob of ${size} bytes`);
  }
  if (count < 0n || first + count >= uint64End || first + count > BigInt(size)) {
    throw new CairnError(
      'out_of_range',
      `${count} bytes from offset ${first} extend outside the blob of ${size} bytes`,
    );
  }
  return { start: Number(first), end: Number(first + count) };
}

/** Ranges for a blob whose size is not known yet. */
export const fullRange: ByteRange = { start: 0, end: Number.MAX_SAFE_INTEGER };
export const emptyRange: ByteRange = { start: 0, end: 0 };

/** The part of the range that is inside a blob of this size. */
export function clampRange({ start, end }: ByteRange, size: number): ByteRange {
  return { start: Math.min(start, size), end: Math.min(Math.max(start, end), size) };
}

export function coversBlob({ start, end }: ByteRange, size: number): boolean {
  return start === 0 && end >= size;
}
