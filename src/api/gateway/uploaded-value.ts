// The body of a build tool's upload. Gateways store and serve content without its `Content-Encoding`.

import { CairnError } from '../../base/errors.js';
import { decodedBody, encodingOf, type UploadedBlob, uploadedBlob } from '../http/decoded-body.js';
import type { Exchange } from '../http/exchange.js';
import { Refusal } from '../http/response.js';

/** Decodes gzip and zstd, and refuses other encodings with 415 (RFC 9110 section 15.5.16). */
export function uploadedValue(exchange: Exchange): UploadedBlob {
  refusePart(exchange.header('content-range'));
  if (encodingOf(exchange) === 'identity') return uploadedBlob(exchange);
  try {
    return { size: undefined, pieces: decodedBody(exchange, { recycles: true }) };
  } catch (error) {
    throw error instanceof CairnError ? new Refusal(error, { 'accept-encoding': 'gzip, zstd' }, 415) : error;
  }
}

/** A part would replace the whole value (RFC 9110 section 14.5). */
function refusePart(range: string | undefined): void {
  if (range === undefined) return;
  const [, last, size] = /^bytes 0-(\d+)\/(\d+)$/.exec(range) ?? [];
  if (Number(last) + 1 === Number(size)) return;
  throw new CairnError('invalid_argument', 'content-range is not supported: send the whole value');
}
