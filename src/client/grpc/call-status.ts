// How a gRPC call ended: from its headers and trailers, or from what became of its connection.

import type { IncomingHttpHeaders } from 'node:http2';
import { CairnError, errorCodeHeader } from '../../base/errors.js';
import type { Address } from '../transport/address.js';
import { connectionFailure, foreignResponse } from '../transport/connection-failure.js';
import { codeOfCall, codeOfHttpStatus } from '../transport/error-codes.js';

export interface CallEnd {
  /** Headers and trailers together; empty if the connection ended before. */
  readonly headers: IncomingHttpHeaders;
  /** Why there is no status, if that is known. */
  readonly failure: unknown;
  readonly address: Address;
}

/** Throws unless the call ended with success. */
export function checkStatus({ headers, failure, address }: CallEnd): void {
  const status = headers['grpc-status'];
  if (status === '0') return;
  if (status !== undefined) {
    const code = codeOfCall(Number(status), headers[errorCodeHeader]);
    throw new CairnError(code, messageText(String(headers['grpc-message'] ?? '')));
  }
  const httpStatus = headers[':status'] as number | undefined;
  if (httpStatus !== undefined && isForeign(headers)) {
    throw new CairnError(codeOfHttpStatus(httpStatus), foreignResponse(httpStatus, address));
  }
  throw connectionFailure(failure, address);
}

/** Whether an answer does not come from a gRPC server, but perhaps from something on the way to it. */
export function isForeign({ ':status': status, 'content-type': type }: IncomingHttpHeaders): boolean {
  return Number(status) !== 200 || type?.startsWith('application/grpc') !== true;
}

/** Trailers as gRPC-Web writes them: lines of text. */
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

/** gRPC escapes as URLs do. */
function messageText(escaped: string): string {
  try {
    return decodeURIComponent(escaped);
  } catch {
    return escaped;
  }
}
