// Both ends of `PeerService.Exchange`, as gRPC directly on an HTTP/2 stream. Connect's general client and handler would
// cost more for each message than Raft does. Either end works with a peer that uses them.

import type { ClientHttp2Stream, Http2ServerRequest, Http2ServerResponse, IncomingHttpHeaders } from 'node:http2';
import querystring from 'node:querystring';
import { Code, ConnectError } from '@connectrpc/connect';
import type { Http2SessionManager } from '@connectrpc/connect-node';
import { envelopeOf } from '../../base/network/envelope.js';
import { EnvelopeCollector } from '../../base/node/envelope-collector.js';
import { mib } from '../../base/units.js';
import { decodeExchanged, type Exchanged } from './exchange-codec.js';

export const exchangePath = '/cairn.raft.v1.PeerService/Exchange';
/** Largest message between nodes: the largest entry plus framing. */
export const raftPeerMessageBytesMax = 8 * mib;

const grpcType = { 'content-type': 'application/grpc+proto' };

export function openExchange(sessions: Http2SessionManager): Promise<ClientHttp2Stream> {
  return sessions.request('POST', exchangePath, { ...grpcType, te: 'trailers' }, {});
}

/** Resolves with the reason why the stream has ended. A peer responds only to refuse the stream. */
export function failureOf(stream: ClientHttp2Stream): Promise<unknown> {
  return new Promise((resolve) => {
    const onStatus = ({ 'grpc-status': status, 'grpc-message': text = '' }: IncomingHttpHeaders) => {
      if (status !== undefined)
        resolve(new ConnectError(querystring.unescape(`${text}`), Number(status) || Code.Unavailable));
    };
    // Node emits any trailers right after `end`.
    const onEnd = () => setImmediate(resolve, new ConnectError('the stream has ended', Code.Unavailable));
    stream.on('response', onStatus).on('trailers', onStatus).on('error', resolve);
    stream.on('end', onEnd).on('close', onEnd).resume();
  });
}

/** The consumer of one incoming stream. */
export interface ExchangeReceiver {
  /** Throws to refuse the stream. */
  take(request: Exchanged): void;
  /** Called once. */
  end(): void;
}

export function serveExchange(
  { stream }: Http2ServerRequest,
  response: Http2ServerResponse,
  receiver: ExchangeReceiver,
): void {
  const reader = new EnvelopeCollector(raftPeerMessageBytesMax);
  let isOver = false;
  const end = (error?: ConnectError) => {
    if (isOver) return;
    isOver = true;
    receiver.end();
    if (stream.closed || stream.destroyed) return;
    response.addTrailers({
      'grpc-status': error?.code ?? 0,
      'grpc-message': querystring.escape(error?.rawMessage ?? ''),
    });
    response.writeHead(200, grpcType).end(error ? '' : envelopeOf(new Uint8Array(0)));
  };
  const take = (message: Uint8Array, flags: number) => {
    if (flags !== 0) throw new ConnectError('nodes do not compress', Code.Unimplemented);
    receiver.take(decodeExchanged(message));
  };
  stream.on('data', (piece: Buffer) => {
    try {
      if (!isOver) reader.push(piece, take);
    } catch (error) {
      end(ConnectError.from(error, Code.InvalidArgument));
    }
  });
  stream.on('end', () => end()).on('close', () => end());
}
