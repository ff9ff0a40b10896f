// Decodes a request body sent with `Content-Encoding: gzip`. A limit on the ratio stops decompression bombs.

import { createGunzip } from 'node:zlib';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Exchange } from '../exchange.js';
import { readBody } from '../request-body.js';
import { throughZlib } from './through-zlib.js';

/** Throws `invalid_argument` for other encodings or invalid gzip, and `too_large` above the ratio limit. */
export function decodedBody(exchange: Exchange): AsyncIterable<Uint8Array> {
  const encoding = encodingOf(exchange);
  if (encoding === 'identity') return readBody(exchange);
  if (encoding !== 'gzip' && encoding !== 'x-gzip') {
    throw new CairnError(
      'invalid_argument',
      `content-encoding ${JSON.stringify(encoding)} is not supported: send gzip`,
    );
  }
  return gunzipped(exchange);
}

/** Whether the body is compressed, in which case `Content-Length` is not the size of the content. */
export function isEncoded(exchange: Exchange): boolean {
  return encodingOf(exchange) !== 'identity';
}

function encodingOf(exchange: Exchange): string {
  return (exchange.header('content-encoding') ?? 'identity').trim().toLowerCase();
}

async function* gunzipped(exchange: Exchange): AsyncGenerator<Uint8Array> {
  let decoded = 0;
  try {
    for await (const piece of throughZlib(readBody(exchange), createGunzip())) {
      decoded += piece.length;
      const allowed = limits.decodedBodyBytesFree + limits.decodedBodyRatioMax * exchange.bytesIn;
      if (decoded > allowed)
        throw new CairnError(
          'too_large',
          `the gzip body exceeds the maximum compression ratio after ${exchange.bytesIn} bytes`,
        );
      yield piece;
    }
  } catch (error) {
    if (error instanceof CairnError) throw error;
    throw new CairnError('invalid_argument', `the body is not valid gzip: ${(error as Error).message}`, {
      cause: error,
    });
  }
}
