// Lingering close, for clients that are still sending when the response is complete. Many clients read the response
// only after sending everything, and closing the connection while their bytes arrive would destroy it. The server
// therefore discards the rest of the request, within limits of bytes and time, and then closes the connection or the
// HTTP/2 stream.

import type { Clock } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { mib } from '../../base/units.js';
import { errorCodes } from '../../lib/http2/protocol.js';
import type { NodeRequest } from './request-listener.js';

/** Total duration of a lingering close. */
export const lingerMillisecondsMax = 60_000;
/** Approximate bytes drained in a lingering close. */
export const lingerBytesMax = 1024 * mib;

export interface LingerBounds {
  /** The idle timeout. */
  readonly silentMilliseconds: number;
  readonly milliseconds: number;
  readonly bytes: number;
}

/** The client does not need to finish a refused request. */
const afterRefusal: LingerBounds = {
  silentMilliseconds: connectionLimits.lingerSilentMilliseconds,
  milliseconds: lingerMillisecondsMax,
  bytes: lingerBytesMax,
};

/** After a success (the blob exists, say) the client may send the whole body. Only the idle timeout applies. */
const afterSuccess: LingerBounds = {
  silentMilliseconds: connectionLimits.stalledBodyMillisecondsMax,
  milliseconds: Number.POSITIVE_INFINITY,
  bytes: Number.POSITIVE_INFINITY,
};

/** Polls `receivedBytes` and calls `giveUp` when a limit is reached. Returns a function that stops polling. */
export function linger(
  clock: Pick<Clock, 'after'>,
  receivedBytes: () => number,
  giveUp: () => void,
  { silentMilliseconds, milliseconds, bytes }: LingerBounds = afterRefusal,
): () => void {
  const bytesEnd = receivedBytes() + bytes;
  const poll = (seenBytes: number, waited: number) => {
    cancel = clock.after(silentMilliseconds, () => {
      const received = receivedBytes();
      const isOver = received === seenBytes || received > bytesEnd || waited >= milliseconds;
      if (isOver) giveUp();
      else poll(received, waited + silentMilliseconds);
    });
  };
  let cancel = () => {};
  poll(receivedBytes(), silentMilliseconds);
  return () => cancel();
}

/** Makes `lingerOver` treat an RPC as refused. The real status is always 200 in most RPC protocols. */
export const refusedStatus = 400;

/** Discards the rest of a request whose response had this status. */
export function lingerOver(request: NodeRequest, status: number, clock: Pick<Clock, 'after'>): void {
  if (request.complete || ('http2' in request && request.http2.isClosed)) return;
  // An interrupted reader may still be waiting for data. Once it detaches, this listener keeps the request flowing.
  request.on('data', () => {});
  request.resume();
  // Over HTTP/1.1 Node discards an unread body without `data` events, so count the socket's bytes.
  const received = () => ('http2' in request ? request.receivedBytes : request.socket.bytesRead);
  const bounds = status < 300 ? afterSuccess : afterRefusal;
  const cancel = linger(clock, received, () => endRequest(request), bounds);
  request.once('end', cancel).once('close', cancel);
}

/** Terminates a request that is still arriving after its response. If it is complete, the connection stays usable. */
export function endRequest(request: NodeRequest): void {
  if ('http2' in request) request.http2.reset(errorCodes.noError);
  else if (!request.complete) request.socket.destroy();
}
