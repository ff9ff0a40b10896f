// Confines an exception to the request that caused it. Handlers catch their own errors, so one that escapes is a bug.
// It is logged, and it ends one request instead of the thread.

import { errorCodeHeader } from '../../base/errors.js';
import type { Logger } from '../../base/monitoring/logger.js';
import { errorCodes } from '../../lib/http2/protocol.js';
import type { ServerStream } from '../../lib/http2/server-stream.js';
import type { NodeResponse } from './request-listener.js';

export function logException(logger: Logger, error: unknown): void {
  logger.error({ err: error }, 'an exception ended a request');
}

/** Responds with 500, or aborts a response that has begun. */
export function failResponse(logger: Logger, response: NodeResponse, error: unknown): void {
  logException(logger, error);
  try {
    if (response.headersSent) response.destroy();
    else response.writeHead(500, { connection: 'close', 'content-length': 0, [errorCodeHeader]: 'internal' }).end();
  } catch {
    // The exception may have left the response with a status line or a header that cannot be sent.
    response.destroy();
  }
}

export function failStream(logger: Logger, stream: ServerStream, error: unknown): void {
  logException(logger, error);
  stream.reset(errorCodes.internalError);
}

/** Wraps a callback, such as an event listener, so that an exception fails only this response. */
export function contained<Args extends unknown[]>(
  logger: Logger,
  response: NodeResponse,
  callback: (...args: Args) => void,
): (...args: Args) => void {
  return (...args) => {
    try {
      callback(...args);
    } catch (error) {
      failResponse(logger, response, error);
    }
  };
}
