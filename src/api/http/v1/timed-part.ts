// Reports in `Server-Timing` how long the server has worked on a part of an upload. A client subtracts that from the time
// of its request, to measure its link.

import { concatBytes } from '../../../base/bytes.js';
import { limits } from '../../../base/limits.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import { RunList } from '../../flow/run-list.js';
import { decodedBody, isEncoded } from '../decoded-body.js';
import type { Exchange } from '../exchange.js';
import { declaredBytes } from '../request-body.js';

/** Passes the decoded body to `store`. */
export async function timedPart<T>(
  exchange: Exchange,
  store: (part: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  const begun = exchange.clock.monotonic();
  const isProbe = !isEncoded(exchange) && declaredBytes(exchange) === limits.linkProbePartBytes;
  const body = decodedBody(exchange);
  const stored = await store(isProbe ? inOnePiece(exchange, body) : body);
  const workMilliseconds = exchange.clock.monotonic() - begun - exchange.waitedMilliseconds;
  exchange.response.setHeader('server-timing', `work;dur=${workMilliseconds.toFixed(1)}`);
  return stored;
}

/** Receives the whole body first, because work that overlaps the transfer would hide a slow link. */
async function* inOnePiece(exchange: Exchange, body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const held = new HeldBytes(exchange.memory.messageBudget);
  void exchange.whenClosed.then(() => held.release());
  const pieces = new RunList();
  for await (const piece of body) {
    held.take(piece.length);
    pieces.push(piece);
  }
  yield concatBytes(pieces.runs);
}
