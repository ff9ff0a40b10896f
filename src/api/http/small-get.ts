// GET of a whole small blob over HTTP/1.1, which build caches ask for most. The objects, promises and listeners of an `Exchange` cost
// several times what the blob does, so it is answered without them, if the store has it at hand. All other requests go the usual
// way, and a client cannot tell which of the two answered.

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { BufferPool } from '../../base/async/buffer-pool.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { parseHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Authorizer } from '../auth/authorizer.js';
import { connectionOf } from '../auth/connection.js';
import type { CallObserver, OtherCall } from '../common/call-log.js';
import type { NodeRequest, NodeResponse } from '../common/request-listener.js';
import { blobVary, everlasting } from './read-blob.js';

export interface SmallGetDeps {
  readonly store: Pick<BlobStore, 'readNow'>;
  readonly authorizer: Pick<Authorizer, 'isOpen'>;
  readonly clock: Clock;
  nextCallId(): string;
  readonly onCall: CallObserver;
}

/** The one spelling that needs no parser. */
const plainPath = /^\/blobs\/([0-9a-f]{64})$/;
/** With one of them the answer may be another one, or the request has a body. */
const tellingHeaders = ['range', 'if-range', 'if-match', 'if-none-match', 'content-length', 'transfer-encoding'];
/** As the router names it. */
const method = 'GET /blobs/{hash}';
const spares = new BufferPool(limits.fastPathCopiedBytesMax * limits.fastPathPoolCountMax);

/** Whether a GET of a blob with these headers gets the whole blob as it is. */
export function asksForAll(headers: IncomingHttpHeaders): boolean {
  return !/cairn/i.test(headers.accept ?? '') && tellingHeaders.every((name) => headers[name] === undefined);
}

export function blobHeaders(hex: string, size: number) {
  return {
    'content-type': 'application/octet-stream',
    'content-length': size,
    'accept-ranges': 'bytes',
    etag: `"blake3:${hex}"`,
    'cache-control': `public, ${everlasting}`,
    'x-content-type-options': 'nosniff',
    vary: blobVary,
  };
}

/** To be called when it is answered; what it returns, when the answer has ended. */
export function recorded(
  { clock, nextCallId, onCall }: Pick<SmallGetDeps, 'clock' | 'nextCallId' | 'onCall'>,
  { socket, size, started }: { readonly socket: Socket; readonly size: number; readonly started: number },
): (code: OtherCall['code']) => void {
  // Now, since the name is that of the trace in which this runs.
  const id = nextCallId();
  return (code) => {
    const { peer } = connectionOf(socket);
    const milliseconds = clock.monotonic() - started;
    onCall({ id, peer, account: '', protocol: 'http', method, code, bytesIn: 0, bytesOut: size, milliseconds });
  };
}

/** Answers the request, or returns false and has done nothing. */
export function answerSmallGet(deps: SmallGetDeps, request: NodeRequest, response: NodeResponse): boolean {
  const { store, authorizer, clock } = deps;
  if (request.method !== 'GET' || 'http2' in response || !authorizer.isOpen()) return false;
  const { headers } = request;
  const [, hex] = plainPath.exec(request.url ?? '') ?? [];
  // An answer to an earlier request may still be on its way; then this response has no socket.
  const { socket } = response;
  if (hex === undefined || socket === null || !asksForAll(headers)) return false;

  const started = clock.monotonic();
  const memory = spares.take(limits.fastPathCopiedBytesMax);
  const size = store.readNow?.(parseHash(hex), memory);
  if (size === undefined) {
    spares.give(memory);
    return false;
  }
  const record = recorded(deps, { socket: request.socket, size, started });
  response.writeHead(200, blobHeaders(hex, size));
  response.end(memory.subarray(0, size));
  if (socket.writableLength === 0) {
    // The system has a copy of all of it.
    spares.give(memory);
    record('ok');
    return true;
  }
  let failure: OtherCall['code'] = 'canceled';
  const cancelTimeout = clock.after(limits.stalledBodyMillisecondsMax, () => {
    failure = 'timeout';
    response.destroy();
  });
  response.once('close', () => {
    cancelTimeout();
    record(response.writableFinished ? 'ok' : failure);
  });
  return true;
}
