// One request over HTTP/2 and its answer, as those see it who answer. `Stream` is ours; others may stand in for it.

import type { Socket } from 'node:net';
import type { HeaderBlock } from './header-block.js';
import type { ErrorCode } from './protocol.js';
import type { RequestHeaders } from './request-headers.js';

/** Called in this order. An exception resets the stream. */
export interface StreamListener {
  /** Bytes of the request's body. Their sender may send as many again when `taken` has been called for them. */
  data(piece: Buffer): void;
  /** The request is complete. */
  end(): void;
  /** Nothing more comes or goes. Without an `end` before it, the request was cut off. */
  closed(): void;
}

export interface ServerStream {
  readonly headers: RequestHeaders;
  /** Stands for the connection, too. */
  readonly socket: Socket;
  readonly isClosed: boolean;
  /** The whole answer has been handed to the connection. */
  readonly isAnswered: boolean;
  /** To be called in the turn of the event loop in which the stream comes. */
  listen(listener: StreamListener): void;
  /** So many bytes of the body need no room any more. */
  taken(bytes: number): void;
  /** Sends the head of the answer, or an interim one like `100 Continue`. With `isEnd`, the answer has nothing else. */
  respond(head: HeaderBlock, isEnd?: boolean): void;
  /** Sends a part of the body. `sent` is called when the bytes may change: they have left, or nobody wants them any more. */
  write(bytes: Uint8Array, sent?: () => void): void;
  /** Ends the answer behind what was written. `sent` is called when all of it has left, unless the stream is closed before. */
  end(trailers: HeaderBlock | undefined, sent?: () => void): void;
  /** Ends the stream at once. With `noError`, behind a complete answer, the peer only learns that the rest of its request is not wanted. */
  reset(code: ErrorCode): void;
}
