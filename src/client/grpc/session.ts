// What a call needs from a connection, whichever version of HTTP it speaks.

import type { OutgoingHttpHeaders } from 'node:http2';
import type { Duplex } from 'node:stream';
import type { Address } from '../transport/address.js';

/** A request and its answer. It emits the events of Node's HTTP/2 streams. */
export interface CallStream extends Duplex {
  readonly rstCode?: number | undefined;
  setTimeout(milliseconds: number): void;
  /** Tells the server that the rest is not wanted. */
  close(code?: number): void;
}

export interface Session {
  readonly address: Address;
  /** Whether the session can be used for another call. */
  readonly takesStreams: boolean;
  /** Why the session broke. */
  readonly failure: Error | undefined;
  /** Throws if the session has ended meanwhile. */
  request(headers: OutgoingHttpHeaders): CallStream;
  /** Notes that a piece of an answer has been read. */
  noteRead(): void;
  /** Closes a stream whose rest is not wanted. */
  giveUp(stream: CallStream): void;
  /** Ends the session and all its streams. */
  destroy(): void;
}
