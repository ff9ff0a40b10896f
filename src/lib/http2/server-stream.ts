// One HTTP/2 request and its response, as a handler sees it. `Stream` implements it for Cairn's own HTTP/2 server.

import type { Socket } from 'node:net';
import type { HeaderBlock } from './header-block.js';
import type { ErrorCode } from './protocol.js';
import type { RequestHeaders } from './request-headers.js';

/** The methods are called in this order. An exception resets the stream. */
export interface StreamListener {
  /** Bytes of the request body, valid only during the call. They count against the flow-control window until `taken` is called. */
  data(piece: Buffer): void;
  /** The request is complete. */
  end(): void;
  /** The stream is closed. If `end` was not called before, the request was interrupted. */
  closed(): void;
}

export interface ServerStream {
  readonly headers: RequestHeaders;
  /** Also identifies the connection. */
  readonly socket: Socket;
  readonly isClosed: boolean;
  /** The whole response has been handed to the connection. */
  readonly isResponseSent: boolean;
  /** Must be called in the event loop turn in which the stream arrives. */
  listen(listener: StreamListener): void;
  /** Reports consumed bytes of the request body, which reopens the flow-control window. */
  taken(bytes: number): void;
  /** Sends the response headers, or an interim response like `100 Continue`. `isEnd` ends the response. */
  respond(head: HeaderBlock, isEnd?: boolean): void;
  /** Sends body bytes. `sent` is called when the buffer may be reused: it has been sent or discarded. */
  write(bytes: Uint8Array, sent?: () => void): void;
  /** Ends the response. `sent` is called when all of it has been sent, unless the stream closes first. */
  end(trailers: HeaderBlock | undefined, sent?: () => void): void;
  /** Resets the stream immediately. After a complete response, `noError` only asks the peer to stop sending. */
  reset(code: ErrorCode): void;
}
