// For clients that are still sending when they are answered. Many look for the answer only after they have sent everything, and
// closing the connection while their bytes arrive destroys the answer. So the rest of the request is read and thrown away as
// long as it keeps coming, within bounds of bytes and time; then the connection (HTTP/2: the stream) is closed.

import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import { errorCodes } from '../../lib/http2/protocol.js';
import type { NodeRequest } from './request-listener.js';

export interface LingerBounds {
  /** The longest time without a byte. */
  readonly silentMilliseconds: number;
  readonly milliseconds: number;
  readonly bytes: number;
}

/** A client has no need to send the rest of a request that was refused. */
const afterRefusal: LingerBounds = {
  silentMilliseconds: limits.lingerSilentMilliseconds,
  milliseconds: limits.lingerMillisecondsMax,
  bytes: limits.lingerBytesMax,
};

/** After a success, for instance because the blob exists already, the client rightly sends the rest: only silence ends it. */
const afterSuccess: LingerBounds = {
  silentMilliseconds: limits.stalledBodyMillisecondsMax,
  milliseconds: Number.POSITIVE_INFINITY,
  bytes: Number.POSITIVE_INFINITY,
};

/** Watches the bytes that are received, and calls `giveUp` when a bound is reached. The returned function ends the watch. */
export function linger(
  clock: Pick<Clock, 'after'>,
  receivedBytes: () => number,
  giveUp: () => void,
  { silentMilliseconds, milliseconds, bytes }: LingerBounds = afterRefusal,
): () => void {
  const bytesEnd = receivedBytes() + bytes;
  const look = (seenBytes: number, waited: number) => {
    cancel = clock.after(silentMilliseconds, () => {
      const received = receivedBytes();
      const isOver = received === seenBytes || received > bytesEnd || waited >= milliseconds;
      if (isOver) giveUp();
      else look(received, waited + silentMilliseconds);
    });
  };
  let cancel = () => {};
  look(receivedBytes(), silentMilliseconds);
  return () => cancel();
}

/** Reads and throws away the rest of a request that was answered with this status. */
export function lingerOver(request: NodeRequest, status: number, clock: Pick<Clock, 'after'>): void {
  if (request.complete || ('http2' in request && request.http2.isClosed)) return;
  // An interrupted reader may still wait for a piece. Once it has detached, this listener lets the rest flow.
  request.on('data', () => {});
  request.resume();
  // Over HTTP/1.1 Node itself throws away a body that nobody began to read, without `data` events: so count the socket's bytes.
  const received = () => ('http2' in request ? request.receivedBytes : request.socket.bytesRead);
  const bounds = status < 300 ? afterSuccess : afterRefusal;
  const cancel = linger(clock, received, () => endRequest(request), bounds);
  request.once('end', cancel).once('close', cancel);
}

/** Cuts off a request whose client still sends after the answer. After a complete one the connection can take the next. */
export function endRequest(request: NodeRequest): void {
  if ('http2' in request) request.http2.reset(errorCodes.noError);
  else if (!request.complete) request.socket.destroy();
}
