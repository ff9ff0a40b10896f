// The per-message compression of gRPC, gRPC-Web and Connect, for the general handler and the fast path.
//
// Requests may use gzip or zstd. Accepting an encoding gets compressed responses only from the services that carry
// text, because many clients accept encodings by default, and compressing blobs slows down a fast link. A client that
// wants zstd from any method also sends `cairn-compression`.

import type { IncomingHttpHeaders } from 'node:http';
import { Code, ConnectError } from '@connectrpc/connect';
import type { Compression } from '@connectrpc/connect/protocol';
import { compressionGzip } from '@connectrpc/connect-node';
import { compressionHeader, type ResponseCompression } from '../../../base/network/envelope.js';
import { zstdEnvelope } from '../../../lib/zstd/compress-in-steps.js';
import { compress } from '../../../lib/zstd/zstd.js';
import type { RpcProtocol } from './protocols.js';
import { splitEnvelopes } from './split-envelopes.js';

export type MessageEncoding = 'gzip' | 'zstd';

const compressionZstd: Compression = {
  name: 'zstd',
  // One frame, because some decoders stop after the first.
  compress: async (bytes) => new Uint8Array(compress(bytes, 1)),
  // `MessageCost` decompresses request bodies before Connect sees them. Only a message in a URL gets here.
  decompress: () => Promise.reject(new ConnectError('zstd is supported only in request bodies', Code.Unimplemented)),
};

export const acceptedCompression: Compression[] = [compressionGzip, compressionZstd];

/** Returns the encoding that a header names, if it is supported. */
export function messageEncoding(name: string | null | undefined): MessageEncoding | undefined {
  return name === 'gzip' || name === 'zstd' ? name : undefined;
}

/** Connect refuses such a request. */
export function hasUnknownEncoding(headers: IncomingHttpHeaders, { encodingHeader }: RpcProtocol): boolean {
  const name = headers[encodingHeader];
  return name !== undefined && name !== 'identity' && messageEncoding(String(name)) === undefined;
}

/** The protocols require this list in the refusal of an encoding, and Connect omits it. */
export function listEncodings(response: Headers | undefined, { acceptEncodingHeader }: RpcProtocol): void {
  response?.set(acceptEncodingHeader, acceptedCompression.map(({ name }) => name).join(','));
}

/** Returns what a request asks for with `cairn-compression`, provided that it accepts zstd in envelopes. */
export function responseCompression(
  headers: IncomingHttpHeaders,
  { acceptEncodingHeader, hasEnvelopes }: RpcProtocol,
): ResponseCompression | undefined {
  const wanted = headers[compressionHeader];
  if (!hasEnvelopes || (wanted !== 'all' && wanted !== 'stored')) return undefined;
  return /\bzstd\b/.test(String(headers[acceptEncodingHeader])) ? wanted : undefined;
}

/** Compresses each message that shrinks. Together, the pieces must be whole envelopes. */
export async function compressEnvelopes(pieces: readonly Uint8Array[]): Promise<Uint8Array[]> {
  const envelopes: Uint8Array[] = [];
  for (const envelope of splitEnvelopes(pieces)) envelopes.push(await zstdEnvelope(envelope));
  return envelopes;
}

/** Compresses a response of the general handler, each piece of which is one envelope. */
export function compressedResponse(body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  return {
    [Symbol.asyncIterator]() {
      const envelopes = body[Symbol.asyncIterator]();
      // Not a generator, which would hold back `throw` and `return` while it waits for a message.
      return {
        async next() {
          const step = await envelopes.next();
          return step.done ? step : { done: false, value: await zstdEnvelope(step.value) };
        },
        ...(envelopes.return && { return: envelopes.return.bind(envelopes) }),
        ...(envelopes.throw && { throw: envelopes.throw.bind(envelopes) }),
      };
    },
  };
}
