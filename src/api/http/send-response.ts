// Sends a response with backpressure. The headers are sent only after the first piece of the body has been read and
// verified, so that damage there still produces a proper error response.

import { CairnError } from '../../base/errors.js';
import { connectionLimits } from '../../base/limits/connection.js';
import type { Exchange } from './exchange.js';
import type { BodyPieces, HttpResponse, ResponseHeaders } from './response.js';

const noBytes = new Uint8Array(0);

/** Returns early if the client disconnects. */
export async function sendResponse(
  exchange: Exchange,
  { status, headers, body = noBytes }: HttpResponse,
): Promise<void> {
  if (body instanceof Uint8Array) {
    exchange.respond(status, headers, body);
    return;
  }
  try {
    await sendPieces(exchange, status, headers, body);
  } finally {
    await body.close();
  }
}

async function sendPieces(
  exchange: Exchange,
  status: number,
  headers: ResponseHeaders,
  pieces: BodyPieces,
): Promise<void> {
  const { response } = exchange;
  let piece = exchange.method === 'HEAD' ? undefined : await pieces.next();
  if (exchange.aborted) return;
  response.writeHead(status, headers);
  while (piece !== undefined) {
    exchange.bytesOut += piece.length;
    if (!response.write(piece)) await drained(exchange);
    if (exchange.aborted) return;
    piece = await pieces.next();
    if (exchange.aborted) return;
  }
  response.end();
}

/** Resolves on drain or disconnect. Rejects with `timeout` if the client stalls. */
function drained(exchange: Exchange): Promise<void> {
  const { response, signal, clock } = exchange;
  return new Promise((resolve, reject) => {
    const settle = (how: () => void) => () => {
      cancelTimeout();
      response.off('drain', proceed);
      signal.removeEventListener('abort', proceed);
      how();
    };
    const proceed = settle(resolve);
    const giveUp = settle(() => reject(new CairnError('timeout', 'the download stalled')));
    const cancelTimeout = clock.after(connectionLimits.stalledBodyMillisecondsMax, giveUp);
    response.once('drain', proceed);
    signal.addEventListener('abort', proceed);
    if (signal.aborted) proceed();
  });
}
