// gRPC's Trailers-Only response: an error before the first message is one HEADERS frame that ends the stream. Separate
// response headers would commit the call, after which a client's retry policy no longer applies (gRFC A6).

import type { IncomingHttpHeaders } from 'node:http';

/** Whether a response without messages sends these trailers as part of its headers. */
export function isTrailersOnly(request: IncomingHttpHeaders, trailers: Readonly<Record<string, unknown>>): boolean {
  const status = trailers['grpc-status'];
  return status !== undefined && status !== '0' && !isCairnClient(request);
}

/**
 * The clients and nodes of 0.2 and 0.3 take Trailers-Only for a proxy that drops trailers. They repeat the call, and
 * change to gRPC-Web for good. Unlike the gRPC libraries, they name no user agent.
 */
function isCairnClient(request: IncomingHttpHeaders): boolean {
  return request['user-agent'] === undefined && request['content-type'] === 'application/grpc+proto';
}
