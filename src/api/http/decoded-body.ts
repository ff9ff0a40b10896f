// Decodes a request body sent with `Content-Encoding: gzip` or `zstd`. A limit on the ratio stops decompression bombs.

import { createGunzip } from 'node:zlib';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { decompressStream } from '../../lib/zstd/decompress-stream.js';
import { expandsTooMuch } from '../flow/expansion.js';
import { HeldBytes } from '../flow/held-bytes.js';
import { readBatches } from './body-batches.js';
import { hasBodyDigest, withBodyDigest } from './body-digest.js';
import type { Exchange } from './exchange.js';
import { borrowBody, declaredBytes, readBody } from './request-body.js';
import { throughZlib } from './through-zlib.js';

/**
 * Throws `invalid_argument` for other encodings or invalid data, and `too_large` above the ratio limit. With `recycles`,
 * each piece is valid only until the next is requested. With `verifies`, the body must have the digest that its headers state.
 */
export function decodedBody(
  exchange: Exchange,
  { recycles = false, verifies = false } = {},
): AsyncIterable<Uint8Array> {
  const encoding = encodingOf(exchange);
  const raw = encoding === 'zstd' || (encoding === 'identity' && recycles) ? borrowBody(exchange) : readBody(exchange);
  const body = verifies && hasBodyDigest(exchange) ? withBodyDigest(exchange, raw) : raw;
  if (encoding === 'identity') return body;
  if (encoding === 'zstd') return withinRatio(exchange, decompressed(exchange, body, recycles));
  if (encoding === 'gzip' || encoding === 'x-gzip') return withinRatio(exchange, gunzipped(body));
  throw new CairnError(
    'invalid_argument',
    `content-encoding ${JSON.stringify(encoding)} is not supported: send gzip or zstd`,
  );
}

export interface UploadedBlob {
  /** Undefined if the request does not declare it. */
  readonly size: number | undefined;
  /** Each piece is valid until the next is requested. The first read sends `100 Continue` if the client expects it. */
  readonly pieces: AsyncIterable<Uint8Array>;
}

/** The body of a request that uploads one blob, decompressed if it has `Content-Encoding: zstd`. */
export function uploadedBlob(exchange: Exchange): UploadedBlob {
  const size = declaredBytes(exchange);
  if (encodingOf(exchange) === 'zstd') return { size: undefined, pieces: decodedBody(exchange, { recycles: true }) };
  if (exchange.isPaced) return { size, pieces: borrowBody(exchange) };
  return { size, pieces: { [Symbol.asyncIterator]: () => readBatches(exchange, size) } };
}

/** Whether the body is compressed, in which case `Content-Length` is not the size of the content. */
export function isEncoded(exchange: Exchange): boolean {
  return encodingOf(exchange) !== 'identity';
}

export function encodingOf(exchange: Exchange): string {
  return (exchange.header('content-encoding') ?? 'identity').trim().toLowerCase();
}

function decompressed(
  exchange: Exchange,
  body: AsyncIterable<Uint8Array>,
  recycles: boolean,
): AsyncGenerator<Uint8Array> {
  const memory = new HeldBytes(exchange.memory.messageBudget, exchange.clock);
  void exchange.whenClosed.then(() => memory.release());
  const bytesMax = protocolLimits.blobBytesMax;
  const tooLong = () => new CairnError('too_large', `a blob must not exceed ${bytesMax} bytes`);
  return decompressStream(body, { bytesMax, tooLong, memory, recycles });
}

async function* gunzipped(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* throughZlib(body, createGunzip());
  } catch (error) {
    if (error instanceof CairnError) throw error;
    throw new CairnError('invalid_argument', `the body is not valid gzip: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

async function* withinRatio(exchange: Exchange, pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let decodedBytes = 0;
  for await (const piece of pieces) {
    decodedBytes += piece.length;
    if (expandsTooMuch(exchange.bytesIn, decodedBytes)) {
      throw new CairnError(
        'too_large',
        `the ${encodingOf(exchange)} body exceeds the maximum compression ratio after ${exchange.bytesIn} bytes`,
      );
    }
    yield piece;
  }
}
