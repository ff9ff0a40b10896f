// Extracts the requested range from a response, as a stream.

import { PassThrough, type Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { HttpResponse } from './http-caller.js';
import { classifyResponse, extractRange, type RequestedRange } from './requested-range.js';

/** Throws `corrupt` for any other range. The stream fails with `out_of_range` if the range starts past the end. */
export function rangeOfResponse({ status, headers, body }: HttpResponse, requested: RequestedRange): Readable {
  try {
    if (classifyResponse(status, headers['content-range'], requested) === 'part') return body;
  } catch (error) {
    body.destroy();
    throw error;
  }
  // The pipeline also closes `body` when the range is complete or the reader stops.
  const cut = new PassThrough();
  // `cut` reports the errors.
  pipeline(body, (pieces: AsyncIterable<Uint8Array>) => extractRange(pieces, requested), cut).catch(() => {});
  return cut;
}
