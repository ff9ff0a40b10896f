// The body of a build tool's upload. Gateways store and serve content without its `Content-Encoding`.

import { CairnError } from '../../base/errors.js';
import { decodedBody, encodingOf, type UploadedBlob, uploadedBlob } from '../http/decoded-body.js';
import type { Exchange } from '../http/exchange.js';
import { Refusal } from '../http/response.js';

/** Decodes gzip and zstd, and refuses other encodings with 415 (RFC 9110 section 15.5.16). */
export function uploadedValue(exchange: Exchange): UploadedBlob {
  if (encodingOf(exchange) === 'identity') return uploadedBlob(exchange);
  try {
    return { size: undefined, pieces: decodedBody(exchange, { recycles: true }) };
  } catch (error) {
    throw error instanceof CairnError ? new Refusal(error, { 'accept-encoding': 'gzip, zstd' }, 415) : error;
  }
}
