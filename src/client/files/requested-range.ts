// Range requests. A cache or proxy may respond with the whole file or a different range, so the response's status and
// Content-Range are always checked.

import { CairnError } from '../../base/errors.js';
import { checkRangeOptions, wrongArgument } from '../arguments.js';

export interface RequestedRange {
  /** The offset of the first byte. Without `length`, the range extends to the end of the file. */
  readonly start: number;
  readonly length: number | undefined;
}

/** A server ignores a malformed Range header, so the caller would get other bytes. */
export function checkFileRange(options: Partial<Record<keyof RequestedRange, unknown>>): void {
  checkRangeOptions(options);
  for (const name of ['start', 'length'] as const) {
    const value = Number(options[name] ?? 0);
    if (value < 0 || Math.floor(value) !== value) throw wrongArgument(name, `must be an integer from 0, not ${value}`);
  }
}

export function isWhole({
  start = 0,
  length,
}: {
  readonly start?: number | undefined;
  readonly length?: number | undefined;
}): boolean {
  return start === 0 && length === undefined;
}

/** Returns the Range header, or no header for a whole file. */
export function rangeHeader({ start, length }: RequestedRange): { readonly range?: string } {
  if (isWhole({ start, length })) return {};
  return { range: `bytes=${start}-${length === undefined ? '' : start + length - 1}` };
}

/** Classifies a response as the requested range (`part`) or the whole file. Throws `corrupt` if it is neither. */
export function classifyResponse(
  status: number,
  contentRange: string | undefined,
  requested: RequestedRange,
): 'part' | 'whole' {
  if (status === 200) return isWhole(requested) ? 'part' : 'whole';
  const [, first, last, size] = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(contentRange ?? '') ?? [];
  const { start, length = Number.POSITIVE_INFINITY } = requested;
  const end = Math.min(start + length, size === '*' ? Number(last) + 1 : Number(size));
  if (status === 206 && !isWhole(requested) && Number(first) === start && Number(last) + 1 === end) return 'part';
  const came = `status ${status}, content-range ${contentRange ?? 'missing'}`;
  throw new CairnError('corrupt', `the response is not the requested range from byte ${start}: ${came}`);
}

/** Extracts the range from a whole file, and stops after it. Throws `out_of_range` if it starts past the end. */
export async function* extractRange(
  pieces: AsyncIterable<Uint8Array>,
  { start, length = Number.POSITIVE_INFINITY }: RequestedRange,
): AsyncGenerator<Uint8Array> {
  let at = 0;
  for await (const piece of pieces) {
    const wanted = piece.subarray(Math.max(0, start - at), Math.max(0, start + length - at));
    at += piece.length;
    if (wanted.length > 0) yield wanted;
    if (at >= start + length) return;
  }
  if (at <= start && start > 0)
    throw new CairnError('out_of_range', `offset ${start} is past the end of the file, which has ${at} bytes`);
}
