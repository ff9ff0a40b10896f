// Reads the outcome of a raw gRPC call.

import type { ClientHttp2Stream, IncomingHttpHeaders } from 'node:http2';

/** Discards the messages, and resolves to the trailers, or to the headers of a Trailers-Only response. */
export function grpcTrailers(stream: ClientHttp2Stream): Promise<IncomingHttpHeaders> {
  return new Promise((resolve) => {
    stream.on('response', (headers) => {
      if ('grpc-status' in headers) resolve(headers);
    });
    stream.on('trailers', resolve).resume();
  });
}
