// One request and its answer as the lane sees them, whichever version of HTTP carries them.

import type { IncomingHttpHeaders } from 'node:http';
import type { Connection } from '../../auth/connection.js';
import type { AnswerEnd } from '../call/protocols.js';

export interface ExchangeListener {
  /** Bytes of the request. */
  data(piece: Uint8Array): void;
  /** The request is complete. */
  end(): void;
  /** No more bytes will come or go. Called once. */
  closed(): void;
}

export interface LaneExchange {
  readonly headers: IncomingHttpHeaders;
  /** Stands for the HTTP/2 connection that the request came on. */
  readonly session: object | undefined;
  readonly connection: Connection;
  /** The caller is gone, and cannot be answered any more. */
  readonly isGone: boolean;
  /** To be called once, in the turn of the event loop in which the request comes. */
  listen(listener: ExchangeListener): void;
  /** Holds up the sender, who may still send a little, until `resume`. */
  pause(): void;
  resume(): void;
  /** Sends status 200 and the headers. */
  begin(contentType: string): void;
  /** Sends bytes together. `sent` is called when they may change. */
  write(pieces: readonly Uint8Array[], sent: () => void): void;
  /** Sends the rest and ends the answer. `sent` is called when all of it has left. */
  end(pieces: readonly Uint8Array[], last: AnswerEnd, sent: () => void): void;
  /** Ends a request whose sender still sends after the answer. */
  giveUp(): void;
  /** Breaks off: the caller sees an answer that ends in its middle. */
  destroy(): void;
}
