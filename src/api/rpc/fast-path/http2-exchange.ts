// A fast-path exchange directly on an HTTP/2 stream. Request and response objects would cost more than a small call.

import type { Clock } from '../../../base/clock.js';
import { HeaderBlock } from '../../../lib/http2/header-block.js';
import { errorCodes } from '../../../lib/http2/protocol.js';
import type { ServerStream } from '../../../lib/http2/server-stream.js';
import { type Connection, clientOf, type ProxyDeps } from '../../auth/connection.js';
import { linger } from '../../common/linger.js';
import type { ResponseEnd } from '../call/protocols.js';
import type { ExchangeListener, FastPathExchange, WholeResponse } from './exchange.js';

/** Encoded response headers, by content type, without and with the announcement of zstd. */
const plainHeads = new Map<string, HeaderBlock>();
const zstdHeads = new Map<string, HeaderBlock>();
/** Encoded trailers. Only those of success and of a cache miss are reused. */
const encodedTrailers = new WeakMap<object, HeaderBlock>();

export class Http2Exchange implements FastPathExchange {
  readonly connection: Connection;
  readonly #stream: ServerStream;
  readonly #extraHeaders: Readonly<Record<string, string>>;
  #isPaused = false;
  /** Bytes received while paused. Their flow-control credit is withheld until `credit` or `resume`. */
  #pausedBytes = 0;
  #cancelLinger: (() => void) | undefined;

  constructor(deps: ProxyDeps, stream: ServerStream, extraHeaders: Readonly<Record<string, string>>) {
    this.#stream = stream;
    this.#extraHeaders = extraHeaders;
    this.connection = clientOf(deps, stream);
  }

  get headers(): ServerStream['headers'] {
    return this.#stream.headers;
  }

  get session(): object {
    return this.#stream.socket;
  }

  get isGone(): boolean {
    return this.#stream.isClosed;
  }

  get isResponseSent(): boolean {
    return this.#stream.isResponseSent;
  }

  listen({ data, end, closed }: ExchangeListener): void {
    this.#stream.listen({
      data: (piece) => {
        data(piece);
        if (this.#isPaused) this.#pausedBytes += piece.length;
        else this.#stream.taken(piece.length);
      },
      end,
      closed: () => {
        this.#cancelLinger?.();
        closed();
      },
    });
  }

  invite(): void {
    if (this.headers.expect !== undefined && !this.isGone) this.#stream.respond(new HeaderBlock({ ':status': 100 }));
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.credit(0);
  }

  credit(heldBytes: number): void {
    if (this.#pausedBytes <= heldBytes) return;
    this.#stream.taken(this.#pausedBytes - heldBytes);
    this.#pausedBytes = heldBytes;
  }

  begin(contentType: string, zstdHeader?: string, metadata?: Readonly<Record<string, string>>): void {
    const extraHeaders = metadata ? { ...metadata, ...this.#extraHeaders } : this.#extraHeaders;
    this.#stream.respond(headOf(contentType, zstdHeader, extraHeaders));
  }

  write(pieces: readonly Uint8Array[], sent: () => void): void {
    for (const [index, piece] of pieces.entries())
      this.#stream.write(piece, index < pieces.length - 1 ? undefined : sent);
  }

  end(pieces: readonly Uint8Array[], { bytes, trailers }: ResponseEnd, sent: () => void): void {
    for (const piece of pieces) this.#stream.write(piece);
    if (bytes !== undefined) this.#stream.write(bytes);
    this.#stream.end(trailers && blockOf(trailers), sent);
  }

  respond({ status, headers, body }: WholeResponse, sent: () => void): void {
    this.#stream.respond(new HeaderBlock({ ':status': status, ...headers, ...this.#extraHeaders }), body.length === 0);
    if (body.length === 0) sent();
    else this.end(body, {}, sent);
  }

  linger(clock: Clock, receivedBytes: () => number): void {
    this.#cancelLinger = linger(clock, receivedBytes, () => this.#stream.reset(errorCodes.noError));
  }

  destroy(): void {
    this.#stream.reset(errorCodes.internalError);
  }
}

function headOf(
  contentType: string,
  zstdHeader: string | undefined,
  extraHeaders: Readonly<Record<string, string>>,
): HeaderBlock {
  const fields = () => ({
    ':status': 200,
    'content-type': contentType,
    ...(zstdHeader && { [zstdHeader]: 'zstd' }),
    ...extraHeaders,
  });
  if (Object.keys(extraHeaders).length > 0) return new HeaderBlock(fields());
  const heads = zstdHeader === undefined ? plainHeads : zstdHeads;
  let head = heads.get(contentType);
  if (head === undefined) {
    head = new HeaderBlock(fields());
    heads.set(contentType, head);
  }
  return head;
}

function blockOf(trailers: NonNullable<ResponseEnd['trailers']>): HeaderBlock {
  let block = encodedTrailers.get(trailers);
  if (block === undefined) {
    block = new HeaderBlock(trailers);
    encodedTrailers.set(trailers, block);
  }
  return block;
}
