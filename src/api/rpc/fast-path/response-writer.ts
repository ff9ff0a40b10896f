// Writes the response of a fast-path call in the framing and format of its protocol. Methods always produce envelopes
// of binary messages.

import type { DescMessage } from '@bufbuild/protobuf';
import type { ConnectError } from '@connectrpc/connect';
import { trailerMux } from '@connectrpc/connect/protocol-connect';
import { freeBuffer } from '../../../base/node/buffers.js';
import { isTrailersOnly } from '../../common/trailers-only.js';
import type { RpcProtocol } from '../call/protocols.js';
import { splitEnvelopes } from '../call/split-envelopes.js';
import { encodePiece } from '../call/web-text.js';
import type { FastPathExchange, WholeResponse } from './exchange.js';
import { jsonEnvelope } from './json-messages.js';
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
    /** The type of the messages, if they are sent as JSON. */
    private readonly jsonSchema: DescMessage | undefined,
  ) {}

  /** Only for protocols with envelopes. `sent` is called when the pieces' memory can be reused. */
  write(binary: readonly Uint8Array[], sent: () => void): void {
    const pieces = this.#formatted(binary);
    this.writeBody(pieces, pieces === binary ? sent : freeing(this.exchange, pieces, sent));
  }

  /** The bytes that the client gets for the one message of a unary method. */
  bodyOf(binary: readonly Uint8Array[]): readonly Uint8Array[] {
    const pieces = this.#formatted(binary);
    return this.protocol.hasEnvelopes ? pieces : unarySuccess(this.protocol.contentType, pieces).body;
  }

  /** Sends bytes that already have the protocol's format. */
  writeBody(pieces: readonly Uint8Array[], sent: () => void): void {
    this.#begin();
    this.#count(pieces);
    this.exchange.write(pieces, sent);
  }

  /** Sends the last pieces or an error, and the status. `onSent` is called when everything has been sent. */
  end(binary: readonly Uint8Array[], error: ConnectError | undefined, onSent: () => void): void {
    const { exchange, protocol, metadata } = this;
    const pieces = this.#formatted(binary);
    const sent = pieces === binary ? onSent : freeing(exchange, pieces, onSent);
    if (!protocol.hasEnvelopes) {
      if (this.hasBegun) {
        exchange.end([], {}, sent);
        return;
      }
      const response = error ? unaryFailure(error, exchange.headers) : unarySuccess(protocol.contentType, pieces);
      this.#count(response.body);
      exchange.respond(metadata ? withMetadata(response, metadata) : response, sent);
      return;
    }
    const end = protocol.end(error, metadata?.trailer);
    const last = end.bytes && protocol.format === 'base64' ? { bytes: encodePiece(end.bytes) } : end;
    const hasHeaders = this.hasBegun || metadata?.header.keys().next().done === false;
    if (!hasHeaders && last.trailers !== undefined && isTrailersOnly(last.trailers)) {
      const headers = { 'content-type': protocol.contentType, ...last.trailers };
      exchange.respond({ status: 200, headers, body: [] }, sent);
      return;
    }
    this.#begin();
    this.#count(pieces);
    this.sentBytes += last.bytes?.length ?? 0;
    exchange.end(pieces, last, sent);
  }

  #formatted(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
    const { protocol, jsonSchema } = this;
    if (protocol.format === undefined) return pieces;
    // Base64 has its padding only between envelopes, as in the general handler.
    return splitEnvelopes(pieces).map((envelope) =>
      jsonSchema ? jsonEnvelope(jsonSchema, envelope) : encodePiece(envelope),
    );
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

/** Extends `sent` to free the text that the writer has made of a method's pieces. */
function freeing(exchange: FastPathExchange, pieces: readonly Uint8Array[], sent: () => void): () => void {
  return () => {
    // After a reset, Node's HTTP/2 calls back while its socket may still have a part of the text.
    if (exchange.isResponseSent || !exchange.isGone) for (const piece of pieces) freeBuffer(piece);
    sent();
  };
}

function withMetadata(response: WholeResponse, { header, trailer }: ResponseMetadata): WholeResponse {
  return { ...response, headers: { ...Object.fromEntries(trailerMux(header, trailer)), ...response.headers } };
}
