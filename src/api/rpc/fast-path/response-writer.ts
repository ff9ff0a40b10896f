// Writes the response of a fast-path call in the framing of its protocol. Methods always produce envelopes.

import type { ConnectError } from '@connectrpc/connect';
import { trailerMux } from '@connectrpc/connect/protocol-connect';
import { isTrailersOnly } from '../../common/trailers-only.js';
import type { RpcProtocol } from '../call/protocols.js';
import type { FastPathExchange, WholeResponse } from './exchange.js';
import { unaryFailure, unarySuccess } from './unary-response.js';

/** Headers and trailers of a method's own. */
export interface ResponseMetadata {
  readonly header: Headers;
  readonly trailer: Headers;
}

export class ResponseWriter {
  hasBegun = false;
  sentBytes = 0;
  metadata: ResponseMetadata | undefined;

  constructor(
    private readonly exchange: FastPathExchange,
    private readonly protocol: RpcProtocol,
    private readonly announcesZstd: boolean,
  ) {}

  /** Only for protocols with envelopes. `sent` is called when the pieces' memory can be reused. */
  write(pieces: readonly Uint8Array[], sent: () => void): void {
    this.#begin();
    this.#count(pieces);
    this.exchange.write(pieces, sent);
  }

  /** Sends the last pieces or an error, and the status. `sent` is called when everything has been sent. */
  end(pieces: readonly Uint8Array[], error: ConnectError | undefined, sent: () => void): void {
    const { exchange, protocol, metadata } = this;
    if (!protocol.hasEnvelopes) {
      const response = error ? unaryFailure(error, exchange.headers) : unarySuccess(protocol.contentType, pieces);
      this.#count(response.body);
      exchange.respond(metadata ? withMetadata(response, metadata) : response, sent);
      return;
    }
    const last = protocol.end(error, metadata?.trailer);
    const hasHeaders = this.hasBegun || metadata?.header.keys().next().done === false;
    if (!hasHeaders && last.trailers !== undefined && isTrailersOnly(exchange.headers, last.trailers)) {
      const headers = { 'content-type': protocol.contentType, ...last.trailers };
      exchange.respond({ status: 200, headers, body: [] }, sent);
      return;
    }
    this.#begin();
    this.#count(pieces);
    this.sentBytes += last.bytes?.length ?? 0;
    exchange.end(pieces, last, sent);
  }

  #begin(): void {
    if (this.hasBegun) return;
    this.hasBegun = true;
    const { contentType, encodingHeader } = this.protocol;
    const own = this.metadata && Object.fromEntries(this.metadata.header);
    this.exchange.begin(contentType, this.announcesZstd ? encodingHeader : undefined, own);
  }

  #count(pieces: readonly Uint8Array[]): void {
    for (const piece of pieces) this.sentBytes += piece.length;
  }
}

function withMetadata(response: WholeResponse, { header, trailer }: ResponseMetadata): WholeResponse {
  return { ...response, headers: { ...Object.fromEntries(trailerMux(header, trailer)), ...response.headers } };
}
