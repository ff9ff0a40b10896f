// Errors for requests that end prematurely.

import { Code, ConnectError } from '@connectrpc/connect';

export function requestInterrupted(cause?: unknown): ConnectError {
  return new ConnectError('the request was interrupted', Code.Canceled, undefined, undefined, cause);
}

/** The client has sent or read nothing for too long. */
export function callerStalled(): ConnectError {
  return new ConnectError('the client has stalled', Code.DeadlineExceeded);
}
