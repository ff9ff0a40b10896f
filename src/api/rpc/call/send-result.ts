// Writes the result of a Connect handler to a response. Connect's own function first waits for the rest of an HTTP/1.1
// request, and discards it. That would hold back an early refusal, and take the messages of a method that is still reading.

import type { UniversalServerResponse } from '@connectrpc/connect/protocol';
import type { NodeResponse } from '../../common/request-listener.js';
import { requestInterrupted } from '../../flow/cut-off.js';
import { withPlainMessage } from './grpc-message.js';

export interface SendObserver {
  /** The response now waits for the method. */
  onMethodsTurn(): void;
  /** The response now waits for the client, which has been given that many more bytes. */
  onClientsTurn(bytes: number): void;
}

/** Rejects if the response closes first. The method's stream is ended in any case. */
export async function sendResult(
  response: NodeResponse,
  { status, header, body, trailer }: UniversalServerResponse,
  { onMethodsTurn, onClientsTurn }: SendObserver,
): Promise<void> {
  // `close` follows every error.
  response.on('error', () => {});
  // A method may set headers until its first message.
  const begin = () => response.headersSent || response.writeHead(status, Object.fromEntries(header ?? []));
  for await (const piece of body ?? []) {
    if (response.destroyed) throw requestInterrupted();
    begin();
    onClientsTurn(piece.length);
    if (!response.write(piece)) await drained(response);
    onMethodsTurn();
  }
  begin();
  onClientsTurn(0);
  if (trailer) response.addTrailers(Object.fromEntries(withPlainMessage(trailer)));
  response.end();
}

function drained(response: NodeResponse): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = () => {
      response.off('drain', settle).off('close', settle);
      if (response.destroyed) reject(requestInterrupted());
      else resolve();
    };
    response.on('drain', settle).on('close', settle);
  });
}
