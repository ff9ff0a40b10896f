// gRPC-Web's text format: base64 of the binary format, and the default of the official browser client. Each piece may
// be padded, so padding can appear anywhere in a body.

import { Code, ConnectError } from '@connectrpc/connect';
import { base64Length, writeBase64 } from './base64.js';

const textType = /^application\/grpc-web-text(\+proto)?$/i;

/** The content type of the decoded body; undefined unless the type is gRPC-Web text. */
export function binaryTypeOf(contentType: string): string | undefined {
  return textType.test(contentType) ? 'application/grpc-web+proto' : undefined;
}

export const textResponseType = 'application/grpc-web-text+proto';

/** Decodes a body piece by piece. Both methods throw `invalid_argument` for invalid base64. */
export class WebTextDecoder {
  #rest = '';

  push(piece: Uint8Array): Uint8Array {
    const text = this.#rest + Buffer.from(piece.buffer, piece.byteOffset, piece.length).toString('latin1');
    const end = text.length - (text.length % 4);
    this.#rest = text.slice(end);
    return decodeGroups(text.slice(0, end));
  }

  end(): void {
    if (this.#rest !== '') throw notText();
  }
}

/** Throws `invalid_argument` for invalid base64. */
export async function* decodeText(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const decoder = new WebTextDecoder();
  for await (const piece of body) {
    const bytes = decoder.push(piece);
    if (bytes.length > 0) yield bytes;
  }
  decoder.end();
}

/** `text` has a multiple of four characters. */
function decodeGroups(text: string): Uint8Array {
  const runs = text.match(/[A-Za-z0-9+/]+={0,2}/g) ?? [];
  let length = 0;
  for (const run of runs) {
    if (run.length % 4 !== 0) throw notText();
    length += run.length;
  }
  if (length !== text.length) throw notText();
  return runs.length === 1 ? Buffer.from(text, 'base64') : Buffer.concat(runs.map((run) => Buffer.from(run, 'base64')));
}

export async function* encodeText(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const piece of body) yield encodePiece(piece);
}

export function encodePiece(piece: Uint8Array): Uint8Array {
  const text = Buffer.allocUnsafe(base64Length(piece.length));
  writeBase64(piece, text, 0);
  return text;
}

function notText(): ConnectError {
  return new ConnectError('the grpc-web-text body is not valid base64', Code.InvalidArgument);
}
