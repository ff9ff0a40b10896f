// Decides whether a GET gets its content compressed, and builds the headers of such a response.

import { preferredCoding } from './accept-encoding.js';
import type { Exchange } from './exchange.js';
import type { ResponseHeaders } from './response.js';

/** Undefined for an uncompressed response. Ranges are never compressed, because they refer to the content's offsets. */
export function responseCoding<Coding extends string>(
  exchange: Exchange,
  codings: readonly Coding[],
): Coding | undefined {
  const coding = preferredCoding(exchange.header('accept-encoding'), codings);
  if (coding === undefined || exchange.method === 'HEAD' || exchange.header('range') !== undefined) return undefined;
  // Without chunked encoding, a response that is cut off between two zstd frames would look complete.
  return coding === 'zstd' && !exchange.supportsChunked ? undefined : coding;
}

/** Changes the content's headers to those of a compressed representation: a weak ETag, and no ranges. */
export function encodedHeaders(headers: ResponseHeaders, tag: string): ResponseHeaders {
  const vary = String(headers.vary ?? 'origin');
  return {
    ...headers,
    etag: `W/${tag}`,
    'accept-ranges': 'none',
    vary: vary.includes('accept-encoding') ? vary : `accept-encoding, ${vary}`,
  };
}
