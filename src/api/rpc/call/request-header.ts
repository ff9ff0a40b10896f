// Normalizes request headers for Connect: clamps deadlines, removes the charset from JSON content types, and maps
// gRPC-Web's text format to its binary one.

import { boundedDeadline, deadlineHeaders } from './deadline.js';
import { binaryTypeOf } from './web-text.js';

const utf8Json = /^(application\/(?:[a-z-]+\+)?json)\s*;\s*charset="?utf-?8"?\s*;?$/i;

/** Changes the headers in place. Returns whether the bodies are base64 text. */
export function normalizeHeaders(header: Headers): { readonly isText: boolean } {
  for (const name of deadlineHeaders) {
    const bounded = boundedDeadline(name, header.get(name));
    if (bounded !== null) header.set(name, bounded);
  }
  const contentType = header.get('content-type') ?? '';
  const binaryType = binaryTypeOf(contentType);
  const normalized = binaryType ?? utf8Json.exec(contentType)?.[1];
  if (normalized !== undefined) header.set('content-type', normalized);
  return { isText: binaryType !== undefined };
}
