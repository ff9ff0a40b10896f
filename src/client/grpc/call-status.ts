// Determines the outcome of a gRPC call from its headers and trailers, or from its connection's failure.

import type { IncomingHttpHeaders } from 'node:http2';
import { CairnError, errorCodeHeader, errorReasonHeader } from '../../base/errors.js';
import type { Address } from '../transport/address.js';
import { connectionFailure, foreignResponse } from '../transport/connection-failure.js';
import { codeOfCall, codeOfHttpStatus } from '../transport/error-codes.js';
import { remoteError } from '../transport/remote-error.js';

export interface CallEnd {
  /** Headers and trailers, merged. Empty if the connection closed before any arrived. */
  readonly headers: IncomingHttpHeaders;
  /** The reason that there is no status, if known. */
  readonly failure: unknown;
  readonly address: Address;
}

export function checkStatus({ headers, failure, address }: CallEnd): void {
  const status = headers['grpc-status'];
  if (status === '0') return;
  if (status !== undefined) {
    const code = codeOfCall(Number(status), headers[errorCodeHeader]);
    throw remoteError(code, messageText(String(headers['grpc-message'] ?? '')), headers[errorReasonHeader]);
  }
  const httpStatus = headers[':status'] as number | undefined;
  if (httpStatus !== undefined && isForeign(headers)) {
    // A starting server speaks only plain HTTP. Unlike a proxy, it names its error code.
    const message =
      headers[errorCodeHeader] === 'unavailable'
        ? `the server at ${address.host} is starting`
        : foreignResponse(httpStatus, address, headers.location);
    throw new CairnError(codeOfHttpStatus(httpStatus), message);
  }
  throw connectionFailure(failure, address);
}

/** True if the response is not from a gRPC server, for example a proxy's error page. */
export function isForeign({ ':status': status, 'content-type': type }: IncomingHttpHeaders): boolean {
  return Number(status) !== 200 || type?.startsWith('application/grpc') !== true;
}

/** Parses gRPC-Web trailers, which are lines of text. */
export function parseTrailers(text: Uint8Array): IncomingHttpHeaders {
  const lines = Buffer.from(text).toString('latin1').split('\r\n');
  return Object.fromEntries(
    lines
      .filter((line) => line.includes(':'))
      .map((line) => {
        const at = line.indexOf(':');
        return [line.slice(0, at).trim().toLowerCase(), line.slice(at + 1).trim()];
      }),
  );
}

/** Decodes the percent-encoding of `grpc-message`. */
function messageText(escaped: string): string {
  try {
    return decodeURIComponent(escaped);
  } catch {
    return escaped;
  }
}
