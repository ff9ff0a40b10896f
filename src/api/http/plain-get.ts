// The fast path of `GET /blobs/{hash}`: writes the response for a small blob or a short range straight to the socket. The
// response and the call record are the same as those of `read-blob.ts`. This path never sends an error: it declines the
// request, and the general handler then serves or refuses it.

import type { Socket } from 'node:net';
import type { BlobHandle, BlobStore } from '../../base/blob-store.js';
import { type Clock, dateAt } from '../../base/clock.js';
import { hashHex } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import type { ByteRange } from '../../base/range.js';
import type { Authorizer } from '../auth/authorizer.js';
import { clientOf, type ProxyDeps } from '../auth/connection.js';
import { type Principal, unrestrictedPrincipal } from '../auth/principal.js';
import type { CallObserver, OtherCall } from '../common/call-log.js';
import type { PlainGet } from '../common/plain-gets.js';
import { contentRange } from './byte-ranges.js';
import { blobVary, immutableCaching } from './read-blob.js';

export interface PlainGetDeps extends ProxyDeps {
  readonly store: Pick<BlobStore, 'readNow' | 'open'>;
  readonly authorizer: Pick<Authorizer, 'isOpen' | 'admit' | 'watch'>;
  readonly clock: Clock;
  nextCallId(): string;
  readonly onCall: CallObserver;
}

/** A request that the authorizer has admitted. */
interface Admitted extends PlainGet {
  readonly socket: Socket;
  readonly principal: Principal;
  readonly started: number;
}

/** The route's name in `routes.ts`, for logs and metrics. */
const method = 'GET /blobs/{hash}';
const bearer = /^bearer /i;
/** Space reserved in front of the body; more than the longest response head. */
const headBytesMax = 512;
const wholeBufferBytes = headBytesMax + limits.fastPathCopiedBytesMax;
const rangeBufferBytes = headBytesMax + limits.shortRangeBufferBytes;
const encoder = new TextEncoder();
const keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${limits.idleConnectionMillisecondsMax / 1000}\r\n\r\n`;

/** Returns whether the request was served. If not, nothing was sent or recorded. */
export function servePlainGet(deps: PlainGetDeps, get: PlainGet, socket: Socket): boolean | Promise<boolean> {
  const started = deps.clock.monotonic();
  const serve = (principal: Principal | undefined) => {
    if (principal === undefined) return false;
    const { hash, range, headers } = get;
    const request = { hash, range, headers, socket, principal, started };
    return range === undefined ? serveWhole(deps, request) : serveRange(deps, request, range);
  };
  const admitted = admit(deps, get, socket);
  return admitted instanceof Promise ? admitted.then(serve, () => false) : serve(admitted);
}

/**
 * Calls the authorizer for every request, as the general handler does; nothing is cached per connection. Only bearer tokens
 * are tried: the general handler checks a declined request again, so a wrong password would be audited as two failed logins.
 */
function admit(deps: PlainGetDeps, { headers }: PlainGet, socket: Socket) {
  const { authorizer } = deps;
  const { authorization } = headers;
  if (authorizer.isOpen()) return unrestrictedPrincipal;
  if (authorization === undefined || !bearer.test(authorization)) return undefined;
  const { address, certificateName } = clientOf(deps, { socket, headers });
  try {
    return authorizer.admit({ authorization, address, certificateName }, 'read:blob');
  } catch {
    return undefined;
  }
}

/** Serves a blob that the store can read synchronously. */
function serveWhole(deps: PlainGetDeps, request: Admitted): boolean {
  const memory = takeBuffer(wholeBufferBytes);
  const size = deps.store.readNow?.(request.hash, memory.subarray(headBytesMax));
  if (size === undefined) {
    returnBuffer(memory);
    return false;
  }
  send(deps, request, { size, memory, body: { start: headBytesMax, end: headBytesMax + size } });
  return true;
}

/** Serves a range of at most `firstReadBytes`. Returns false on any error. */
async function serveRange(deps: PlainGetDeps, request: Admitted, range: ByteRange): Promise<boolean> {
  if (range.start >= range.end || range.end - range.start > limits.firstReadBytes) return false;
  const handle = await deps.store.open(request.hash, { range }).catch(() => undefined);
  if (handle === undefined) return false;
  const memory = takeBuffer(rangeBufferBytes);
  const body = await readInto(memory, handle, range).catch(() => undefined);
  await handle.close().catch(() => {});
  if (body === undefined) {
    returnBuffer(memory);
    return false;
  }
  send(deps, request, { size: handle.digest.size, memory, body });
  return true;
}

/** Returns the position of the bytes in `memory`, or undefined if the range ends beyond the blob. */
async function readInto(memory: Uint8Array, handle: BlobHandle, range: ByteRange): Promise<ByteRange | undefined> {
  if (range.end > handle.digest.size) return undefined;
  const bytes = await handle.read(range, memory.subarray(headBytesMax));
  const isInPlace = bytes.buffer === memory.buffer;
  if (!isInPlace) memory.set(bytes, headBytesMax);
  const start = isInPlace ? bytes.byteOffset - memory.byteOffset : headBytesMax;
  return { start, end: start + bytes.length };
}

interface Content {
  /** The size of the whole blob. */
  readonly size: number;
  /** Returns to the pool when the socket has finished with it. */
  readonly memory: Uint8Array;
  /** The position of the body in `memory`; at least `headBytesMax` from its start. */
  readonly body: ByteRange;
}

function send(deps: PlainGetDeps, request: Admitted, { size, memory, body }: Content): void {
  const { clock, authorizer } = deps;
  const { socket, principal, started } = request;
  const bytesOut = body.end - body.start;
  // The id is taken here, not in the callback, because it names the current trace.
  const id = deps.nextCallId();
  // The head is ASCII, so each character is one byte.
  const head = headOf(request, size, bytesOut, clock.now());
  const start = body.start - head.length;
  encoder.encodeInto(head, memory.subarray(start, body.start));
  let failure: OtherCall['code'] = 'canceled';
  let stopWatching: (() => void) | undefined;
  socket.write(memory.subarray(start, body.end), (error) => {
    returnBuffer(memory);
    stopWatching?.();
    const { peer } = clientOf(deps, request);
    const code = error ? failure : 'ok';
    const milliseconds = clock.monotonic() - started;
    deps.onCall({
      id,
      peer,
      account: principal.name,
      caller: principal,
      protocol: 'http',
      method,
      code,
      bytesIn: 0,
      bytesOut,
      milliseconds,
    });
  });
  if (socket.writableLength === 0) return;
  const abortWith = (code: typeof failure) => () => {
    failure = code;
    socket.destroy();
  };
  const cancelTimeout = clock.after(limits.stalledBodyMillisecondsMax, abortWith('timeout'));
  const cancelWatch = authorizer.watch(principal, 'read:blob', abortWith('unauthenticated'));
  stopWatching = () => {
    cancelTimeout();
    cancelWatch();
  };
}

function headOf({ hash, range, principal }: Admitted, size: number, length: number, now: number): string {
  return (
    `HTTP/1.1 ${range === undefined ? '200 OK' : '206 Partial Content'}\r\n` +
    `content-type: application/octet-stream\r\ncontent-length: ${length}\r\n` +
    (range === undefined ? '' : `content-range: ${contentRange(range, size)}\r\n`) +
    `accept-ranges: bytes\r\netag: "blake3:${hashHex(hash)}"\r\n` +
    `cache-control: ${immutableCaching(principal.name)}\r\nx-content-type-options: nosniff\r\n` +
    `vary: ${blobVary}\r\nDate: ${dateOf(now)}\r\n${keepAlive}`
  );
}

let [dateSecond, date] = [-1, ''];

/** Formats the date at most once a second. */
function dateOf(now: number): string {
  const second = Math.floor(now / 1000);
  if (second !== dateSecond) [dateSecond, date] = [second, dateAt(now).toUTCString()];
  return date;
}
