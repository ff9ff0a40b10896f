// The GET fast path: serves small content, ranges and HEAD without Node's HTTP server. The routes supply the content and its
// headers, and the general handler's functions evaluate conditions and ranges, so the responses are equal. This path never sends
// an error: it declines the request, and the general handler then serves or refuses it.

import { type IncomingHttpHeaders, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { andThen, type Eventual } from '../../base/async/eventual.js';
import { emptyDigest, hashOfHex } from '../../base/digest.js';
import { callLimits } from '../../base/limits/call.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { authorizeBlobs, type PublicBlobDeps } from '../auth/public-blobs.js';
import type { FastPathGet } from '../common/get-fast-path-connections.js';
import { shortScratchBytes } from '../flow/short-read.js';
import { preferredCoding } from './accept-encoding.js';
import { blobTag, checkConditions } from './conditions.js';
import { type Content, type ContentResponse, frameContent } from './content-response.js';
import { GetFastPathRequest, type GetFastPathRequestDeps, headBytesMax } from './get-fast-path-request.js';
import {
  closeSource,
  isWholeGet,
  type OpenContent,
  onlyShortRange,
  readShortRange,
  streamParts,
} from './open-content.js';
import { blobContent, plainView } from './read-blob.js';
import type { ResponseHeaders } from './response.js';
import type { Router } from './router.js';

export interface FastPathGetDeps extends GetFastPathRequestDeps, PublicBlobDeps {
  readonly store: Pick<BlobStore, 'readNow'>;
  /** For multipart boundaries. */
  readonly random: Random;
}

const blobRoute = 'GET /blobs/{hash}';
const bearer = /^bearer /i;
const noBytes = new Uint8Array(0);

/** Implements `GetListener.admits`. Declines slices, compression, and a Range header that the connection has not recognized. */
export function fitsGetFastPath({ accept = '', range, 'accept-encoding': codings }: IncomingHttpHeaders): boolean {
  return range === undefined && !/cairn/i.test(accept) && preferredCoding(codings, ['zstd', 'gzip']) === undefined;
}

/** Returns whether the request was served. If not, nothing was sent or recorded. */
export function serveFastPathGet(
  deps: FastPathGetDeps,
  router: Pick<Router, 'findRange'>,
  get: FastPathGet,
  socket: Socket,
): Eventual<boolean> {
  const { path, headers, isFirst } = get;
  const { dialect } = deps;
  const route = router.findRange(path);
  if (route === undefined) return false;
  const request = new GetFastPathRequest(deps, get, socket, route);
  return andThen(
    attempt(() =>
      dialect === undefined || deps.authorizer.isOpen()
        ? admit(deps, request, headers.authorization)
        : andThen(dialect.authorizationOf(request), (authorization) => admit(deps, request, authorization)),
    ),
    (principal) => {
      if (principal === undefined) return false;
      request.admitted(deps.authorizer, principal, route.need);
      const isWholeBlob = route.name === blobRoute && isWholeGet(request);
      const serve = () => {
        if (isWholeBlob) {
          if ((headers['if-match'] ?? headers['if-none-match']) === undefined && serveNow(deps, request)) return true;
          // A declined request ends the connection's fast path, which one cold blob should not. A first request is often the
          // only one, and for a large blob, which the general handler would open again.
          if (isFirst) return false;
        }
        const opening = attempt(() => route.openRange(request, ...route.parts));
        return andThen(opening, (opened) => opened !== undefined && serveOpened(deps, request, opened));
      };
      if (!isWholeBlob || !principal.isPublicOnly) return serve();
      const hash = hashOfHex(route.parts[0]!);
      const allowed = hash && attempt(() => andThen(authorizeBlobs(deps, principal, [hash]), () => true));
      return andThen(allowed, (isAllowed) => isAllowed === true && serve());
    },
  );
}

/** Undefined if the step fails. The general handler then meets the same error, and reports it. */
function attempt<T>(step: () => Eventual<T>): Eventual<T | undefined> {
  try {
    const result = step();
    return result instanceof Promise ? result.catch(() => undefined) : result;
  } catch {
    return undefined;
  }
}

/**
 * Calls the authorizer for every request, as the general handler does; nothing is cached per connection. Passwords are not
 * tried: the general handler checks a declined request again, so a wrong one would be audited as two failed logins.
 */
function admit({ authorizer }: FastPathGetDeps, request: GetFastPathRequest, authorization: string | undefined) {
  if (authorization !== undefined && !bearer.test(authorization) && !authorizer.isOpen()) return undefined;
  const { address, certificateName } = request.client;
  return authorizer.admit({ authorization, address, certificateName }, request.route.need);
}

/** The header lines that all blobs share, for a caller without and with an account. */
const [publicBlobLines, privateBlobLines] = ['', 'any'].map((account) => {
  const { contentType, headers } = blobContent({ account }, emptyDigest, plainView);
  const { etag: _, ...shared } = headers;
  return flatLinesOf({ 'content-type': contentType, ...shared });
});

/** Serves a blob that the store can read synchronously. */
function serveNow(deps: FastPathGetDeps, request: GetFastPathRequest): boolean {
  const hash = hashOfHex(request.route.parts[0]!);
  if (hash === undefined) return false;
  const memory = takeBuffer(headBytesMax + callLimits.fastPathCopiedBytesMax);
  const size = deps.store.readNow?.(hash, memory.subarray(headBytesMax));
  if (size === undefined) {
    returnBuffer(memory);
    return false;
  }
  const lines = `\r\netag: ${blobTag(hash)}${request.account === '' ? publicBlobLines : privateBlobLines}`;
  request.send(
    `HTTP/1.1 200 OK\r\ncontent-length: ${size}${lines}`,
    memory,
    memory.subarray(headBytesMax, headBytesMax + size),
  );
  return true;
}

function serveOpened({ random }: FastPathGetDeps, request: GetFastPathRequest, opened: OpenContent): Eventual<boolean> {
  const { content, source } = opened;
  const response = planResponse(request, random, opened);
  const close = () => attempt(() => closeSource(source));
  if (response === undefined) return andThen(close(), () => false);
  const { status, headers, parts } = response;
  const lines = `HTTP/1.1 ${status} ${STATUS_CODES[status]}${linesOf(headers)}${contentLines(content)}`;
  if (parts.length === 0 || source === undefined) {
    request.send(lines, takeBuffer(headBytesMax), noBytes);
    return andThen(close(), () => true);
  }
  const range = onlyShortRange(parts);
  if (range === undefined) return request.stream(lines, streamParts(request, source, parts));
  const memory = takeBuffer(headBytesMax + shortScratchBytes(content.size));
  const reading = attempt(() => readShortRange(source, range, memory.subarray(headBytesMax)));
  return andThen(reading, (body) => {
    if (body === undefined) returnBuffer(memory);
    else request.send(lines, memory, body);
    return body !== undefined;
  });
}

/** The response without the content's own headers. Undefined if it is an error, or too long for the route. */
function planResponse(
  request: GetFastPathRequest,
  random: Random,
  { content, bodyBytesMax = Number.POSITIVE_INFINITY }: OpenContent,
): ContentResponse | undefined {
  try {
    const condition = checkConditions(request, content.tag, content.modifiedAt);
    if (condition !== 'met') return condition === 'failed' ? undefined : { status: 304, headers: {}, parts: [] };
    const response = frameContent(request, random, content);
    return response.parts.length > 0 && Number(response.headers['content-length']) > bodyBytesMax
      ? undefined
      : response;
  } catch {
    return undefined;
  }
}

/** A cached version of a file has the same `Content` for all its requests. That of a blob is never used again. */
const linesOfFiles = new WeakMap<Content, string>();

function contentLines(content: Content): string {
  if (content.modifiedAt === undefined) return linesOf(content.headers);
  if (!linesOfFiles.has(content)) linesOfFiles.set(content, flatLinesOf(content.headers));
  return linesOfFiles.get(content)!;
}

/** Each line follows a line break. The values must be printable ASCII, and no lists. */
function linesOf(headers: ResponseHeaders): string {
  let lines = '';
  for (const name in headers) lines += `\r\n${name}: ${headers[name]}`;
  return lines;
}

/** For lines that are sent often. V8 would keep them as a tree of their parts, and walk it for every response. */
function flatLinesOf(headers: ResponseHeaders): string {
  return Buffer.from(linesOf(headers)).toString();
}
