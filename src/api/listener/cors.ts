// CORS for all HTTP protocols: which origins may call the server from a browser, and which response headers they may
// read. By default none may. An allowed origin may send any request header.

import { cors as connectCors } from '@connectrpc/connect';
import { errorCodeHeader, errorReasonHeader, unfinishedUploadsHeader } from '../../base/errors.js';
import type { NodeRequest } from '../common/request-listener.js';

/** Adds the CORS headers. Returns true if the request was a preflight, to which it has then responded. */
export type Cors = (request: Pick<NodeRequest, 'headers' | 'method'>, response: CorsResponse) => boolean;

/** The subset of a response that is used here. */
export interface CorsResponse {
  setHeader(name: string, value: string): unknown;
  writeHead(status: number): unknown;
  end(): unknown;
}

const allowedMethods = [
  ...new Set([...connectCors.allowedMethods, 'GET', 'HEAD', 'PUT', 'POST', 'PATCH', 'DELETE']),
].join(', ');

const exposedHeaders = [
  ...connectCors.exposedHeaders,
  errorCodeHeader,
  errorReasonHeader,
  unfinishedUploadsHeader,
  'Cairn-Kept-Until',
  'Cairn-Copies',
  'ETag',
  'Content-Range',
  'Accept-Ranges',
  'Content-Length',
  'Location',
  'Content-Disposition',
  'Last-Modified',
  'Tus-Extension',
  'Tus-Resumable',
  'Tus-Version',
  'Upload-Expires',
  'Upload-Length',
  'Upload-Metadata',
  'Upload-Offset',
  'X-File-Id',
  'Cairn-File-Version',
  'Cairn-Manifest',
].join(', ');

/** How long a browser may cache a preflight. Some browsers allow no more than this. */
const preflightSeconds = 7200;

/** Allows these origins (`https://example.com`), or all with `*`. */
export function createCors(origins: readonly string[]): Cors {
  if (origins.length === 0) return () => false;
  const everyone = origins.includes('*');

  return (request, response) => {
    const { origin } = request.headers;
    // Caches must keep responses for different origins, or for none, apart.
    if (!everyone) response.setHeader('vary', 'Origin');
    if (!everyone && (origin === undefined || !origins.includes(origin))) return false;
    response.setHeader('access-control-allow-origin', everyone ? '*' : (origin as string));
    if (request.method === 'OPTIONS' && request.headers['access-control-request-method'] !== undefined) {
      response.setHeader('access-control-allow-methods', allowedMethods);
      // The wildcard `*` would not cover Authorization.
      response.setHeader('access-control-allow-headers', request.headers['access-control-request-headers'] ?? '');
      response.setHeader('vary', 'Origin, Access-Control-Request-Headers');
      response.setHeader('access-control-max-age', String(preflightSeconds));
      response.writeHead(204);
      response.end();
      return true;
    }
    response.setHeader('access-control-expose-headers', exposedHeaders);
    return false;
  };
}
