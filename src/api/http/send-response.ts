// Sends a response with backpressure. The headers are sent only after the first piece of the body has been read and
// verified, so that damage there still produces a proper error response. The next piece is requested only when the write of
// the previous one has completed, so a body may reuse its memory.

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
    await write(exchange, piece);
    if (exchange.aborted) return;
    piece = await pieces.next();
    if (exchange.aborted) return;
  }
  response.end();
}

/**
 * Resolves when the connection has finished with the piece, or has closed. Rejects with `timeout` if the client stalls.
 * `drain` would prove nothing: Node also emits it when a later response of a pipeline writes.
 */
function write({ response, clock }: Exchange, piece: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    const giveUp = () => reject(new CairnError('timeout', 'the download stalled'));
    const cancelTimeout = clock.after(connectionLimits.stalledBodyMillisecondsMax, giveUp);
    const proceed = () => {
      cancelTimeout();
      response.off('close', proceed);
      resolve();
    };
    response.on('close', proceed);
    // `close` follows a failed write, and aborts the exchange.
    response.write(piece, (error) => error || proceed());
  });
}
