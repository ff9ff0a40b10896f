// The part of a file that was asked for. Caches and proxies may answer a Range header with
// the whole file, or with what they have, so only what an answer says about itself counts.

import { CairnError } from '../../base/errors.js';

export interface AskedPart {
  /** First byte, and number of bytes; without `length`, to the end. */
  readonly start: number;
  readonly length: number | undefined;
}

/** The header that asks for no more than this part. For a whole file there is none. */
export function rangeHeader({ start, length }: AskedPart): { readonly range?: string } {
  if (start === 0 && length === undefined) return {};
  return { range: `bytes=${start}-${length === undefined ? '' : start + length - 1}` };
}

/** Whether an answer is the part, or the whole file, out of which the part must be cut. Throws `corrupt` if it is neither. */
export function holdsPart(status: number, contentRange: string | undefined, asked: AskedPart): 'part' | 'whole' {
  const isWhole = rangeHeader(asked).range === undefined;
  if (status === 200) return isWhole ? 'part' : 'whole';
  const [, first, last, size] = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(contentRange ?? '') ?? [];
  const { start, length = Number.POSITIVE_INFINITY } = asked;
  const end = Math.min(start + length, size === '*' ? Number(last) + 1 : Number(size));
  if (status === 206 && !isWhole && Number(first) === start && Number(last) + 1 === end) return 'part';
  const came = `status ${status}, content-range ${contentRange ?? 'missing'}`;
  throw new CairnError('corrupt', `the answer is not the part that was asked for, from byte ${start} on: ${came}`);
}

/** Cuts the part out of all pieces, and stops after it. Throws `out_of_range` if the file ends before the part begins. */
export async function* cutOut(
  pieces: AsyncIterable<Uint8Array>,
  { start, length = Number.POSITIVE_INFINITY }: AskedPart,
): AsyncGenerator<Uint8Array> {
  let at = 0;
  for await (const piece of pieces) {
    const wanted = piece.subarray(Math.max(0, start - at), Math.max(0, start + length - at));
    at += piece.length;
    if (wanted.length > 0) yield wanted;
    if (at >= start + length) return;
  }
  if (at <= start && start > 0)
    throw new CairnError('out_of_range', `the file has ${at} bytes, and none from ${start} on`);
}
