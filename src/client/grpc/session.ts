// The interface between a call and an HTTP/1.1 or HTTP/2 connection.

import type { OutgoingHttpHeaders } from 'node:http2';
import type { Duplex } from 'node:stream';
import type { Address } from '../transport/address.js';

/** A request and its response. Emits the same events as a Node HTTP/2 stream. */
export interface CallStream extends Duplex {
  readonly rstCode?: number | undefined;
  setTimeout(milliseconds: number): void;
  close(code?: number): void;
}

export interface Session {
  readonly address: Address;
  readonly takesStreams: boolean;
  /** Why the session broke. */
  readonly failure: Error | undefined;
  /** Throws if the session has already closed. */
  request(headers: OutgoingHttpHeaders): CallStream;
  /** Records that response data was read, for flow control. */
  recordRead(bytes: number): void;
  /** True if the socket reads that this stream has got pieces of have no bytes that another stream still needs. */
  ownsReads(stream: CallStream): boolean;
  /** Runs the steps of probes one after the other, but lets none delay the next for long. */
  probe<T>(step: () => Promise<T>): Promise<T>;
  /** Resolves when the server has received everything written so far, or after a short timeout. False if it cannot wait. */
  flush(): Promise<boolean>;
  /** Cancels a stream. */
  giveUp(stream: CallStream): void;
  destroy(): void;
}
