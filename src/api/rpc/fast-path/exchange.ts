// The fast path's view of a request and its response, independent of the HTTP version.

import type { IncomingHttpHeaders } from 'node:http';
import type { Clock } from '../../../base/clock.js';
import type { Connection } from '../../auth/connection.js';
import type { ResponseEnd } from '../call/protocols.js';

export interface ExchangeListener {
  /** The piece is valid only during the call. */
  data(piece: Uint8Array): void;
  end(): void;
  /** Called once, when the exchange is closed in both directions. */
  closed(): void;
}

/** A response without trailers, whose headers depend on the outcome of the call. */
export interface WholeResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number | string[]>>;
  readonly body: readonly Uint8Array[];
}

export interface FastPathExchange {
  readonly headers: IncomingHttpHeaders;
  /** Identifies the HTTP/2 connection. */
  readonly session: object | undefined;
  readonly connection: Connection;
  /** Whether the client has disconnected. */
  readonly isGone: boolean;
  /** Whether the connection has taken the whole response. Otherwise a closed exchange never reports it as sent. */
  readonly isResponseSent: boolean;
  /** Must be called once, synchronously when the request arrives. */
  listen(listener: ExchangeListener): void;
  /** Called when the caller is admitted. Sends `100 Continue`, if the client waits for it. */
  invite(): void;
  /** Applies backpressure until `resume`. Some bytes may still arrive. */
  pause(): void;
  resume(): void;
  /** While paused: lets the client replace the bytes that are no longer held, if the protocol has a window. */
  credit?(heldBytes: number): void;
  /** Sends status 200 and the headers. `zstdHeader` names the header that announces zstd, if messages may use it. */
  begin(contentType: string, zstdHeader?: string, metadata?: Readonly<Record<string, string>>): void;
  /** `sent` is called when the pieces' memory can be reused. */
  write(pieces: readonly Uint8Array[], sent: () => void): void;
  /** Sends the pieces and ends the response. `sent` is called when everything has been sent. */
  end(pieces: readonly Uint8Array[], last: ResponseEnd, sent: () => void): void;
  /** Sends a whole response, instead of `begin`, `write` and `end`. */
  respond(response: WholeResponse, sent: () => void): void;
  /** Terminates a request that continues after its response, once that exceeds the limits of `linger`. */
  linger(clock: Clock, receivedBytes: () => number): void;
  /** Aborts the response; the client sees it truncated. */
  destroy(): void;
}
