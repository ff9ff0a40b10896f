// The Range header (RFC 9110 section 14.2), resolved against a blob.

import { combineRanges, parse } from 'range-parser';
import { CairnError } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';

/** Ranges in one GET, after overlapping ones have been merged. A request with more gets the whole content. */
export const rangesPerRequestCountMax = 256;

/**
 * Returns non-empty ranges in request order, with overlapping and adjacent ones merged. Undefined if the header must be
 * ignored: it has another unit or too many ranges, it is malformed, or the blob is empty. Throws `out_of_range` if no
 * range is satisfiable.
 */
export function parseByteRanges(header: string, size: number): ByteRange[] | undefined {
  if (size === 0) return undefined;
  // The common case, one range inside the blob, needs no parser.
  const [, first, last] = plainRange.exec(header) ?? [];
  const [start, end] = [Number(first), Number(last) + 1];
  if (start < end && end <= size) return [{ start, end }];
  // The parser's own verdict does not tell a malformed header from a reversed range, which is refused.
  if (!rangeSet.test(header)) return undefined;
  const ranges = combineRanges(parse(size, header).ranges);
  if (ranges.length === 0) throw new CairnError('out_of_range', `range ${header} is outside the blob of ${size} bytes`);
  if (ranges.length > rangesPerRequestCountMax) return undefined;
  return ranges.map(({ start, end }) => ({ start, end: end + 1 }));
}

/** 15 digits always fit a JavaScript number exactly. */
const plainRange = /^bytes=(\d{1,15})-(\d{1,15})$/;
const rangeSet = /^bytes=(?:[ \t]*(?:\d+-\d*|-\d+)[ \t]*(?:,|$))+$/i;

export function contentRange({ start, end }: ByteRange, size: number): string {
  return `bytes ${start}-${end - 1}/${size}`;
}

/** The `Content-Range` of a 416 response. */
export function unsatisfiedRange(size: number): string {
  return `bytes */${size}`;
}
