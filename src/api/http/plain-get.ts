// The GET fast path: writes the response for a small blob, or for a short range of any content, straight to the socket. The
// routes supply the content and its headers, so the response and the call record are those of the general handler. This path
// never sends an error: it declines the request, and the general handler then serves or refuses it.

import type { Socket } from 'node:net';
import { type Clock, formatHttpDate } from '../../base/clock.js';
import { emptyDigest, hashOfHex } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { type ByteRange, fullRange } from '../../base/range.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Authorizer } from '../auth/authorizer.js';
import { type Connection, clientOf, type ProxyDeps } from '../auth/connection.js';
import { anonymousPrincipal, type Permission, type Principal } from '../auth/principal.js';
import type { CallObserver, OtherCall } from '../common/call-log.js';
import type { PlainGet } from '../common/plain-gets.js';
import { isShort, shortScratchBytes } from '../flow/short-read.js';
import { contentRange } from './byte-ranges.js';
import { blobTag } from './conditions.js';
import type { Content } from './content-response.js';
import { blobContent, plainView } from './read-blob.js';
import type { FoundRange, Router } from './router.js';
import { type RangeRequest, readShortRange } from './short-range.js';

export interface PlainGetDeps extends ProxyDeps {
  readonly store: Pick<BlobStore, 'readNow'>;
  readonly authorizer: Pick<Authorizer, 'isOpen' | 'admit' | 'watch'>;
  readonly clock: Clock;
  nextCallId(): string;
  readonly onCall: CallObserver;
}

const wholeBlobRoute = 'GET /blobs/{hash}';
const bearer = /^bearer /i;
/** Space reserved in front of the body. The longest head has a file's name twice, once percent-encoded. */
const headBytesMax = 8192;
const lastLines = `\r\nConnection: keep-alive\r\nKeep-Alive: timeout=${connectionLimits.idleConnectionMillisecondsMax / 1000}\r\n\r\n`;
/** Finding content is bounded work, so it continues if the client disconnects. */
const neverAborted = new AbortController().signal;

/** Stands in for the `Exchange` of the general handler. */
class PlainRequest implements RangeRequest {
  principal = anonymousPrincipal;
  account = '';
  need: Permission = 'public';
  readonly signal = neverAborted;
  readonly started: number;

  constructor(
    readonly clock: Clock,
    readonly socket: Socket,
    readonly client: Connection,
    readonly range: ByteRange,
    readonly route: FoundRange,
  ) {
    this.started = clock.monotonic();
  }

  admitted(_authorizer: unknown, principal: Principal, need: Permission): void {
    this.principal = principal;
    this.account = principal.name;
    this.need = need;
  }
}

/** Returns whether the request was served. If not, nothing was sent or recorded. */
export function servePlainGet(
  deps: PlainGetDeps,
  router: Pick<Router, 'findRange'>,
  { path, range, headers, isFirst }: PlainGet,
  socket: Socket,
): boolean | Promise<boolean> {
  const route = router.findRange(path);
  if (route === undefined) return false;
  if (range === undefined ? route.name !== wholeBlobRoute : range.start >= range.end || !isShort(range)) return false;
  const request = new PlainRequest(deps.clock, socket, clientOf(deps, { socket, headers }), range ?? fullRange, route);
  const serve = (principal: Principal | undefined) => {
    if (principal === undefined) return false;
    request.admitted(deps.authorizer, principal, route.need);
    if (range !== undefined) return serveOpened(deps, request);
    // A declined request ends the connection's fast path, which one cold blob should not. A first request is often the only
    // one, and for a large blob, which the general handler would open again.
    return serveNow(deps, request) || (!isFirst && serveOpened(deps, request));
  };
  const admitted = admit(deps, request, headers.authorization);
  return admitted instanceof Promise ? admitted.then(serve, () => false) : serve(admitted);
}

/**
 * Calls the authorizer for every request, as the general handler does; nothing is cached per connection. Passwords are not
 * tried: the general handler checks a declined request again, so a wrong one would be audited as two failed logins.
 */
function admit({ authorizer }: PlainGetDeps, request: PlainRequest, authorization: string | undefined) {
  if (authorization !== undefined && !bearer.test(authorization) && !authorizer.isOpen()) return undefined;
  const { address, certificateName } = request.client;
  try {
    return authorizer.admit({ authorization, address, certificateName }, request.route.need);
  } catch {
    return undefined;
  }
}

/** The header lines that all blobs share, for a caller without and with an account. */
const [publicBlobLines, privateBlobLines] = ['', 'any'].map((account) => {
  const { contentType, headers } = blobContent({ account }, emptyDigest, plainView);
  const { etag: _, ...shared } = headers;
  // V8 would keep the lines as a tree of their parts, and walk it for every response.
  return Buffer.from(linesOf({ contentType, headers: shared })).toString();
});

/** Serves a blob that the store can read synchronously. */
function serveNow(deps: PlainGetDeps, request: PlainRequest): boolean {
  const hash = hashOfHex(request.route.parts[0]!);
  if (hash === undefined) return false;
  const memory = takeBuffer(headBytesMax + callLimits.fastPathCopiedBytesMax);
  const size = deps.store.readNow?.(hash, memory.subarray(headBytesMax));
  if (size === undefined) {
    returnBuffer(memory);
    return false;
  }
  const lines = `\r\netag: ${blobTag(hash)}${request.account === '' ? publicBlobLines : privateBlobLines}`;
  send(deps, request, { size, lines, memory, body: { start: headBytesMax, end: headBytesMax + size } });
  return true;
}

/** Serves a short range, or a whole blob that is no longer. Returns false on any error. */
async function serveOpened(deps: PlainGetDeps, request: PlainRequest): Promise<boolean> {
  const { route } = request;
  let memory: Uint8Array | undefined;
  let response: PlainResponse;
  try {
    const opened = await route.openRange(request, ...route.parts);
    if (opened === undefined) return false;
    const { content, source } = opened;
    const range = request.range === fullRange ? { start: 0, end: content.size } : request.range;
    if (range.end > content.size || !isShort(range)) {
      await source.close?.();
      return false;
    }
    memory = takeBuffer(headBytesMax + shortScratchBytes(content.size));
    const body = placeIn(memory, await readShortRange(source, range, memory.subarray(headBytesMax)));
    response = { size: content.size, lines: linesOf(content), memory, body };
  } catch {
    if (memory !== undefined) returnBuffer(memory);
    return false;
  }
  send(deps, request, response);
  return true;
}

/** Copies the bytes unless they were read into `memory`, and returns their position. */
function placeIn(memory: Uint8Array, bytes: Uint8Array): ByteRange {
  const isInPlace = bytes.buffer === memory.buffer;
  if (!isInPlace) memory.set(bytes, headBytesMax);
  const start = isInPlace ? bytes.byteOffset - memory.byteOffset : headBytesMax;
  return { start, end: start + bytes.length };
}

interface PlainResponse {
  /** The size of the whole content. */
  readonly size: number;
  /** The content's header lines, each after a line break. */
  readonly lines: string;
  /** Returns to the pool when the socket has finished with it. */
  readonly memory: Uint8Array;
  /** The position of the body in `memory`; at least `headBytesMax` from its start. */
  readonly body: ByteRange;
}

function send(deps: PlainGetDeps, request: PlainRequest, { size, lines, memory, body }: PlainResponse): void {
  const { clock, authorizer } = deps;
  const { socket, principal, started } = request;
  const bytesOut = body.end - body.start;
  // The id is taken here, not in the callback, because it names the current trace.
  const id = deps.nextCallId();
  const head = `${firstLinesOf(size, request.range)}${lines}\r\nDate: ${formatHttpDate(clock.now())}${lastLines}`;
  const start = body.start - head.length;
  assert(start >= 0, 'the head fits in front of the body');
  const response = Buffer.from(memory.buffer, memory.byteOffset + start, body.end - start);
  response.write(head, 'latin1');
  let failure: OtherCall['code'] = 'canceled';
  let stopWatching: (() => void) | undefined;
  const isSent = write(socket, response, (hasFailed) => {
    returnBuffer(memory);
    stopWatching?.();
    const { peer } = request.client;
    const code = hasFailed ? failure : 'ok';
    const milliseconds = clock.monotonic() - started;
    deps.onCall({
      id,
      peer,
      account: principal.name,
      caller: principal,
      protocol: 'http',
      method: request.route.name,
      code,
      bytesIn: 0,
      bytesOut,
      milliseconds,
    });
  });
  if (isSent) return;
  const abortWith = (code: typeof failure) => () => {
    failure = code;
    socket.destroy();
  };
  const cancelTimeout = clock.after(connectionLimits.stalledBodyMillisecondsMax, abortWith('timeout'));
  const cancelWatch = authorizer.watch(principal, request.need, abortWith('unauthenticated'));
  stopWatching = () => {
    cancelTimeout();
    cancelWatch();
  };
}

/**
 * Calls `onEnd` when the socket has finished with the bytes, and returns whether it did so immediately. That is usual without
 * TLS, and a callback would then cost the socket a tick.
 */
function write(socket: Socket, bytes: Uint8Array, onEnd: (hasFailed: boolean) => void): boolean {
  const isPlain = !('encrypted' in socket);
  if (isPlain) socket.write(bytes);
  const hasEnded = isPlain && socket.writableLength === 0;
  if (hasEnded) onEnd(!socket.writable);
  else socket.write(isPlain ? '' : bytes, (error) => onEnd(Boolean(error)));
  return hasEnded;
}

function firstLinesOf(size: number, range: ByteRange): string {
  return range === fullRange
    ? `HTTP/1.1 200 OK\r\ncontent-length: ${size}`
    : `HTTP/1.1 206 Partial Content\r\ncontent-length: ${range.end - range.start}\r\ncontent-range: ${contentRange(range, size)}`;
}

/** The values of the headers must be printable ASCII, and no lists. */
function linesOf({ contentType, headers }: Pick<Content, 'contentType' | 'headers'>): string {
  let lines = `\r\ncontent-type: ${contentType}`;
  for (const name in headers) lines += `\r\n${name}: ${headers[name]}`;
  return lines;
}
