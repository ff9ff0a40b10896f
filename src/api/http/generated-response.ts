// A response whose body is generated while it is sent. Without chunked encoding, a client can detect truncation only by
// the length, so the body is then measured first. Other clients skip that pass.

import { CairnError } from '../../base/errors.js';
import type { Exchange } from './exchange.js';
import { type HttpResponse, piecesOf, type ResponseHeaders } from './response.js';

export interface GeneratedBody {
  /** The caller owns each piece. */
  pieces(): AsyncGenerator<Uint8Array>;
  /** Returns the length, if that is cheaper than generating the body. */
  measure?(): Promise<number>;
}

export async function generatedResponse(
  exchange: Pick<Exchange, 'supportsChunked'>,
  headers: ResponseHeaders,
  { pieces, measure }: GeneratedBody,
): Promise<HttpResponse> {
  if (exchange.supportsChunked) return { status: 200, headers, body: piecesOf(pieces()) };
  const length = await (measure?.() ?? lengthOf(pieces()));
  return { status: 200, headers: { ...headers, 'content-length': length }, body: piecesOf(ofLength(pieces(), length)) };
}

async function lengthOf(pieces: AsyncIterable<Uint8Array>): Promise<number> {
  let length = 0;
  for await (const piece of pieces) length += piece.length;
  return length;
}

/** Withholds the piece that completes the length until the body has ended, so that a longer body cannot look complete. */
async function* ofLength(pieces: AsyncIterable<Uint8Array>, length: number): AsyncGenerator<Uint8Array> {
  let left = length;
  let last: Uint8Array | undefined;
  for await (const piece of pieces) {
    left -= piece.length;
    if (left < 0) break;
    if (left > 0) yield piece;
    else last ??= piece;
  }
  if (left !== 0) throw new CairnError('conflict', 'the content changed during the download: try again');
  if (last !== undefined) yield last;
}
