// Live streams over HTTP. A GET follows a stream until it ends. Ranges follow RFC 8673: an end of at least the maximum
// blob size includes future bytes, and any other range covers only existing bytes. An ended stream is served as an
// ordinary blob.

import { resultWithin } from '../../base/async/result-within.js';
import { CairnError, errorCode, rethrowAsLost } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { streamLimits } from '../../base/limits/stream.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { LiveStreams, StreamRange } from '../../names/stream/live-streams.js';
import type { OpenStreamOptions } from '../../names/stream/stream-catalog.js';
import type { StreamRecord } from '../../names/stream/stream-record.js';
import type { StreamRow, StreamTail } from '../../names/stream/stream-rows.js';
import type { StreamWriter } from '../../names/stream/stream-writer.js';
import { authorizeName } from '../auth/principal.js';
import { writerOf } from '../auth/writers.js';
import { HeldBytes } from '../flow/held-bytes.js';
import { unsatisfiedRange } from './byte-ranges.js';
import type { Exchange } from './exchange.js';
import { passivePage } from './passive-page.js';
import { serveBlob } from './read-blob.js';
import { declaredBytes, holdBody, readBody } from './request-body.js';
import { type HttpResponse, jsonResponse, piecesOf, Refusal, type ResponseHeaders } from './response.js';
import type { Route } from './router.js';
import { decodePart } from './v1/api-route.js';

/** Idle timeout of a publisher over plain HTTP: a day. */
const publisherSilentMillisecondsMax = 24 * 3600 * 1000;
/** A body that takes longer has a live source, whose readers must not wait for the rest. */
export const atomicBodyMillisecondsMax = 2000;

export interface StreamRoutesDeps {
  readonly streams: LiveStreams;
  readonly store: BlobStore;
  /** For multipart boundaries. */
  readonly random: Random;
}

export function streamRoutes(deps: StreamRoutesDeps): Route[] {
  return [
    {
      path: '/streams/{key...}',
      methods: {
        GET: {
          need: 'read:name',
          isEndless: true,
          handle: (exchange, key) => readStream(deps, exchange, decodePart(key!)),
        },
        POST: {
          need: 'write:name',
          isEndless: true,
          async handle(exchange, key) {
            const size = declaredBytes(exchange) ?? 0;
            const write = size > 0 && size <= streamLimits.pieceBytesMax ? appendBody : publishBody;
            return published(await write(deps, exchange, decodePart(key!)));
          },
        },
        PUT: {
          need: 'write:name',
          isEndless: true,
          async handle(exchange, key) {
            const writer = await publishBody(deps, exchange, decodePart(key!));
            await deps.streams.stop(decodePart(key!), { id: writer.id, publisher: writer.publisher });
            return published(writer);
          },
        },
      },
    },
  ];
}

async function readStream(deps: StreamRoutesDeps, exchange: Exchange, key: string): Promise<HttpResponse> {
  const { streams, store, random } = deps;
  authorizeName(exchange.principal, 'read', key);
  const stream = await streams.find(key);
  const contentType = stream.contentType || 'application/octet-stream';
  if (stream.blob !== undefined) {
    // The key may soon be reused for another stream.
    const headers = { ...passivePage, 'cache-control': exchange.account === '' ? 'no-cache' : 'private, no-cache' };
    const view = { contentType, headers, size: stream.over?.size };
    return serveBlob({ store, random }, exchange, stream.blob, view).catch((error) =>
      rethrowAsLost(error, 'the stream'),
    );
  }
  const isFromNow = exchange.query.get('from') === 'now';
  const { status, headers, ...range } = isFromNow
    ? fromNow
    : resolveStreamRange(exchange, (await streams.status(stream)).size);
  const body = piecesOf(bytesOf(deps, exchange, stream, isFromNow ? await streams.rangesFromNow(stream) : [range]));
  const common = { 'content-type': contentType, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' };
  return { status, headers: { ...common, 'accept-ranges': 'bytes', ...passivePage, ...headers }, body };
}

/** A response that starts at the live position has no stable offsets. */
const fromNow = { start: 0, status: 200, headers: { 'accept-ranges': 'none' } };

async function* bytesOf(
  { streams }: StreamRoutesDeps,
  { signal }: Exchange,
  stream: StreamRow,
  wanted: readonly StreamRange[],
): AsyncGenerator<Uint8Array> {
  // Flushes the headers, even if the first byte has not been published yet.
  yield new Uint8Array(0);
  for (const range of wanted) yield* streams.bytes(stream, range, signal);
}

/** Resolves the request's range against a live stream of the given current size. */
function resolveStreamRange(
  exchange: Exchange,
  size: number,
): StreamRange & { readonly status: number; readonly headers: ResponseHeaders } {
  const header = exchange.header('if-range') === undefined ? exchange.header('range') : undefined;
  const [, first, last] = /^bytes=(\d{0,15})-(\d{0,19})$/i.exec(header ?? '') ?? ['', '0', ''];
  const isWhole = last === '' && (first === '0' || first === '');
  if (isWhole || exchange.method === 'HEAD') {
    // Without chunked encoding a client cannot detect truncation, so it gets only the existing bytes, with a length.
    return exchange.supportsChunked
      ? { start: 0, status: 200, headers: {} }
      : { start: 0, end: size, status: 200, headers: { 'content-length': size } };
  }
  const start = first === '' ? Math.max(0, size - Number(last)) : Number(first);
  if (first !== '' && Number(last) >= protocolLimits.blobBytesMax && start <= size) {
    return { start, status: 206, headers: { 'content-range': `bytes ${start}-${last}/*` } };
  }
  const end = first === '' || last === '' ? size : Math.min(size, Number(last) + 1);
  if (start >= end) {
    const error = new CairnError(
      'out_of_range',
      `range ${header} is outside the stream, which has ${size} bytes so far`,
    );
    throw new Refusal(error, { 'content-range': unsatisfiedRange(size), 'accept-ranges': 'bytes' });
  }
  const headers = { 'content-range': `bytes ${start}-${end - 1}/*`, 'content-length': end - start };
  return { start, end, status: 206, headers };
}

function authorizeWrite(exchange: Exchange, key: string): OpenStreamOptions {
  authorizeName(exchange.principal, 'write', key);
  return { contentType: exchange.header('content-type'), writer: writerOf(exchange.principal) };
}

/**
 * Appends a body that fits one piece without becoming the stream's publisher, so that concurrent requests all succeed.
 * What arrives within `atomicBodyMillisecondsMax` is one atomic append. Each later part is appended when it arrives.
 */
async function appendBody({ streams }: StreamRoutesDeps, exchange: Exchange, key: string): Promise<StreamTail> {
  const { clock, signal } = exchange;
  const options = { ...authorizeWrite(exchange, key), signal };
  const body = readBody(exchange, publisherSilentMillisecondsMax);
  const deadline = clock.monotonic() + atomicBodyMillisecondsMax;
  let next = body.next();
  async function* untilDeadline() {
    for (; ; next = body.next()) {
      const read = await resultWithin(clock, Math.max(0, deadline - clock.monotonic()), next);
      // The append at the deadline may create the stream, even if no byte has arrived since the caller lost its right.
      if (read === undefined) return await exchange.confirm();
      if (read.done) return;
      yield read.value;
    }
  }
  let hasWritten = false;
  async function append(bytes: Uint8Array, id?: string) {
    const defersToPublisher = hasWritten;
    hasWritten ||= bytes.length > 0;
    return streams.append(key, recordsOf(bytes, clock.now()), { ...options, id, defersToPublisher });
  }
  // The body waits behind other appends, so it stays charged even if its client has left.
  const held = new HeldBytes(exchange.memory.messageBudget, clock);
  void exchange.whenClosed.then(() => held.cancel());
  let tail = await holdBody(held, untilDeadline(), { what: 'the body', bytesMax: streamLimits.pieceBytesMax })
    .then(append)
    .finally(() => held.release());
  for (let read = await next; !read.done; read = await body.next())
    tail = await append(read.value, tail.id).catch(rethrowEndAsConflict);
  return tail;
}

/** A publisher gets the same code if its stream is stopped or deleted. */
function rethrowEndAsConflict(cause: unknown): never {
  if (errorCode(cause) !== 'not_found' && errorCode(cause) !== 'failed_precondition') throw cause;
  throw new CairnError('conflict', (cause as Error).message, { cause });
}

function recordsOf(bytes: Uint8Array, timestamp: number): StreamRecord[] {
  const records: StreamRecord[] = [];
  for (let at = 0; at < bytes.length; at += streamLimits.followedBytesMax)
    records.push({ isMetadata: false, timestamp, bytes: bytes.subarray(at, at + streamLimits.followedBytesMax) });
  return records;
}

/** Appends each piece of the body as a record when it arrives. */
async function publishBody({ streams }: StreamRoutesDeps, exchange: Exchange, key: string): Promise<StreamWriter> {
  const writer = await streams.publish(key, authorizeWrite(exchange, key));
  async function* records() {
    for await (const bytes of readBody(exchange, publisherSilentMillisecondsMax)) {
      yield [{ isMetadata: false, timestamp: exchange.clock.now(), bytes }];
    }
  }
  void writer.takeAll(records());
  for await (const _end of writer.ends());
  return writer;
}

function published({ id, end }: Pick<StreamTail, 'id' | 'end'>): HttpResponse {
  return jsonResponse(200, { stream_id: id, size: end }, { 'cache-control': 'no-store' });
}
