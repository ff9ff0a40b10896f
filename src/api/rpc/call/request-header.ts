// Headers of a call in the one spelling that the general handler reads: deadlines that it can keep, content types with and
// without the parameters that clients add, and the text form of gRPC-Web under the name of the binary one.

import { boundedDeadline, deadlineHeaders } from './deadline.js';
import { binaryTypeOf } from './web-text.js';

const utf8Json = /^(application\/(?:[a-z-]+\+)?json)\s*;\s*charset="?utf-?8"?\s*;?$/i;

/** Corrects the header in place. Tells whether the bodies are text. */
export function mendHeader(header: Headers): { readonly isText: boolean } {
  for (const name of deadlineHeaders) {
    const bounded = boundedDeadline(name, header.get(name));
    if (bounded !== null) header.set(name, bounded);
  }
  const contentType = header.get('content-type') ?? '';
  const binaryType = binaryTypeOf(contentType);
  const mended = binaryType ?? utf8Json.exec(contentType)?.[1];
  if (mended !== undefined) header.set('content-type', mended);
  return { isText: binaryType !== undefined };
}
