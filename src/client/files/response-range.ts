// The part of a file that was asked for, as a stream.

import { PassThrough, type Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { HttpAnswer } from './http-caller.js';
import { type AskedPart, cutOut, holdsPart } from './requested-range.js';

/** Throws `corrupt` if the answer is something else. The stream fails with `out_of_range` if the file ends before the part. */
export function partOfAnswer({ status, headers, body }: HttpAnswer, asked: AskedPart): Readable {
  try {
    if (holdsPart(status, headers['content-range'], asked) === 'part') return body;
  } catch (error) {
    body.destroy();
    throw error;
  }
  // Also ends `body` as soon as the part is complete, or its reader breaks off.
  const cut = new PassThrough();
  // `cut` reports the errors.
  pipeline(body, (pieces: AsyncIterable<Uint8Array>) => cutOut(pieces, asked), cut).catch(() => {});
  return cut;
}
