// A fast-path exchange over HTTP/1.1. It carries gRPC-Web and Connect, which need no HTTP trailers.

import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { Clock } from '../../../base/clock.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import { type Connection, clientOf, type ProxyDeps } from '../../auth/connection.js';
import { lingerOver, refusedStatus } from '../../common/linger.js';
import type { ResponseEnd } from '../call/protocols.js';
import type { ExchangeListener, FastPathExchange, WholeResponse } from './exchange.js';

export class Http1Exchange implements FastPathExchange {
  readonly session = undefined;
  readonly connection: Connection;
  readonly headers: IncomingHttpHeaders;
  readonly #source: IncomingMessage;
  readonly #sink: ServerResponse;

  constructor(deps: ProxyDeps, source: IncomingMessage, sink: ServerResponse) {
    this.#source = source;
    this.#sink = sink;
    this.headers = source.headers;
    this.connection = clientOf(deps, source);
    // `close` follows every error, and is all that matters here.
    sink.on('error', () => {});
    source.on('error', () => {});
  }

  get isGone(): boolean {
    return this.#sink.destroyed;
  }

  get isResponseSent(): boolean {
    return this.#sink.writableFinished;
  }

  listen({ data, end, closed }: ExchangeListener): void {
    const take = (piece: Buffer) => {
      data(piece);
      freeBuffer(piece);
    };
    this.#source.on('data', take).on('end', end);
    this.#sink.once('close', closed);
  }

  invite(): void {
    if (this.headers.expect !== undefined) this.#sink.writeContinue();
  }

  pause(): void {
    this.#source.pause();
  }

  resume(): void {
    if (this.#source.isPaused()) this.#source.resume();
  }

  begin(contentType: string, zstdHeader?: string, metadata?: Readonly<Record<string, string>>): void {
    this.#sink.writeHead(200, {
      'content-type': contentType,
      ...(zstdHeader && { [zstdHeader]: 'zstd' }),
      ...metadata,
    });
  }

  write(pieces: readonly Uint8Array[], sent: () => void): void {
    this.#sink.cork();
    for (const [index, piece] of pieces.entries()) {
      if (index < pieces.length - 1) this.#sink.write(piece);
      // A failed write calls back before `close`, which ends the call.
      else this.#sink.write(piece, (error) => error || sent());
    }
    this.#sink.uncork();
  }

  end(pieces: readonly Uint8Array[], { bytes }: ResponseEnd, sent: () => void): void {
    this.#sink.once('finish', sent);
    // Node joins these writes itself.
    for (const piece of pieces) this.#sink.write(piece);
    this.#sink.end(bytes);
  }

  respond({ status, headers, body }: WholeResponse, sent: () => void): void {
    this.#sink.writeHead(status, headers);
    this.end(body, {}, sent);
  }

  linger(clock: Clock): void {
    lingerOver(this.#source, refusedStatus, clock);
  }

  destroy(): void {
    this.#sink.destroy();
  }
}
