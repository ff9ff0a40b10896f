// The response to a unary Connect call: the message without its envelope, or an error as JSON with an HTTP status.

import type { IncomingHttpHeaders } from 'node:http';
import type { ConnectError } from '@connectrpc/connect';
import { codeToHttpStatus, errorToJsonBytes } from '@connectrpc/connect/protocol-connect';
import { concatBytes } from '../../../base/bytes.js';
import { envelopeHeadBytes } from '../../../base/network/envelope.js';
import { challengeFor } from '../../auth/challenge.js';
import type { WholeResponse } from './exchange.js';

/** Together, the pieces must be one envelope. */
export function unarySuccess(contentType: string, pieces: readonly Uint8Array[]): WholeResponse {
  const message = concatBytes(pieces).subarray(envelopeHeadBytes);
  return { status: 200, headers: { 'content-type': contentType, 'content-length': message.length }, body: [message] };
}

export function unaryFailure(error: ConnectError, request: IncomingHttpHeaders): WholeResponse {
  const status = codeToHttpStatus(error.code);
  const json = errorToJsonBytes(error, undefined);
  const headers = {
    ...Object.fromEntries(error.metadata),
    ...(status === 401 && { 'www-authenticate': challengeFor((name) => request[name]) }),
    'content-type': 'application/json',
    'content-length': json.length,
  };
  return { status, headers, body: [json] };
}
