// Requests that end before they are whole.

import { Code, ConnectError } from '@connectrpc/connect';

/** The error of a call whose request was cut off. */
export function cutOff(cause?: unknown): ConnectError {
  return new ConnectError('the request was cut off', Code.Canceled, undefined, undefined, cause);
}

/** The error of a call whose caller has sent or taken nothing for too long. */
export function callerStalled(): ConnectError {
  return new ConnectError('the caller has stalled', Code.DeadlineExceeded);
}
