// Reports in `Server-Timing` how long the server has worked on a part of an upload. A client subtracts that from the time
// of its request, to measure its link.

import { transferLimits } from '../../../base/limits/transfer.js';
import { probeHeader } from '../../../base/network/envelope.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import { RunList } from '../../flow/run-list.js';
import { decodedBody, isEncoded } from '../decoded-body.js';
import type { Exchange } from '../exchange.js';

/** Runs `store`, which gets the decoded body from `part`. Each piece is valid until the next is requested. */
export async function timedPart<T>(
  exchange: Exchange,
  store: (part: () => AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  const begun = exchange.clock.monotonic();
  const { expectsContinue } = exchange;
  const isShort =
    !isEncoded(exchange) && Number(exchange.header('content-length')) <= transferLimits.linkProbePartBytes;
  const isProbe = exchange.header(probeHeader) !== undefined && isShort && !expectsContinue;
  // Work that overlaps the transfer would hide a slow link.
  const received = isProbe ? await receiveWhole(exchange) : undefined;
  const stored = await store(() => received ?? decodedBody(exchange, { recycles: true, verifies: true }));
  const workMilliseconds = exchange.clock.monotonic() - begun - exchange.waitedMilliseconds;
  exchange.response.setHeader('server-timing', `work;dur=${workMilliseconds.toFixed(1)}`);
  return stored;
}

async function receiveWhole(exchange: Exchange): Promise<AsyncIterable<Uint8Array>> {
  const held = new HeldBytes(exchange.memory.messageBudget, exchange.clock);
  void exchange.whenClosed.then(() => held.release());
  const pieces = new RunList();
  let [length, covered] = [0, 0];
  for await (const piece of decodedBody(exchange, { verifies: true })) {
    pieces.push(piece);
    length += piece.length;
    if (length > covered)
      covered += await held.reserve('body', length - covered, transferLimits.linkProbePartBytes - length);
  }
  return {
    async *[Symbol.asyncIterator]() {
      yield* pieces.runs;
    },
  };
}
