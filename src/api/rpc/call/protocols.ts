// The differences between the RPC protocols: content types, header names, deadline format, and how a response ends.
// gRPC ends with HTTP trailers and so needs HTTP/2; gRPC-Web ends with an envelope of trailers as text, and a Connect
// stream with an envelope of JSON. Unary Connect has no envelopes. The fast path encodes errors with the same functions
// as the general handler.

import type { ConnectError } from '@connectrpc/connect';
import {
  endStreamFlag,
  endStreamToJson,
  parseTimeout as parseConnectTimeout,
} from '@connectrpc/connect/protocol-connect';
import { parseTimeout as parseGrpcTimeout, setTrailerStatus } from '@connectrpc/connect/protocol-grpc';
import { trailerFlag, trailerSerialize } from '@connectrpc/connect/protocol-grpc-web';
import { envelopeOf } from '../../../base/network/envelope.js';
import type { CallRecord } from '../../common/call-log.js';
import { withPlainMessage } from './grpc-message.js';
import { textResponseType } from './web-text.js';

/** The end of a response: a final envelope, or HTTP trailers. */
export interface ResponseEnd {
  readonly bytes?: Uint8Array;
  readonly trailers?: Readonly<Record<string, string>>;
}

interface ProtocolHeaders {
  readonly name: CallRecord['protocol'];
  /** The content type of responses, whichever alias the request used. */
  readonly contentType: string;
  /** Set if the messages are JSON, or the bodies are base64. */
  readonly format?: 'json' | 'base64';
  readonly needsHttp2: boolean;
  readonly encodingHeader: string;
  readonly acceptEncodingHeader: string;
  readonly timeoutHeader: string;
  readonly parseTimeout: typeof parseGrpcTimeout;
}

export interface StreamingProtocol extends ProtocolHeaders {
  readonly hasEnvelopes: true;
  /** The flag of the end-of-stream envelope. Such envelopes are ignored in requests. */
  readonly endFlag: number;
  /** `own` has the trailers that the method has set. */
  end(error: ConnectError | undefined, own?: Headers): ResponseEnd;
}

/** Each body is one message, and an error is an HTTP status. */
interface UnaryProtocol extends ProtocolHeaders {
  readonly hasEnvelopes: false;
}

export type RpcProtocol = StreamingProtocol | UnaryProtocol;

const grpcOk: ResponseEnd = { trailers: { 'grpc-status': '0' } };
const grpcWebOk: ResponseEnd = { bytes: envelopeOf(Buffer.from('grpc-status: 0\r\n'), trailerFlag) };
const connectOk: ResponseEnd = { bytes: envelopeOf(Buffer.from('{}'), endStreamFlag) };

const grpcHeaders = {
  encodingHeader: 'grpc-encoding',
  acceptEncodingHeader: 'grpc-accept-encoding',
  timeoutHeader: 'grpc-timeout',
  parseTimeout: parseGrpcTimeout,
};

const grpc: StreamingProtocol = {
  ...grpcHeaders,
  name: 'grpc',
  contentType: 'application/grpc+proto',
  needsHttp2: true,
  hasEnvelopes: true,
  endFlag: 0,
  end(error, own) {
    if (own !== undefined) return grpcEnd(error, own);
    if (error === undefined) return grpcOk;
    if (lastGrpcFailure?.error !== error) lastGrpcFailure = { error, end: grpcEnd(error, undefined) };
    return lastGrpcFailure.end;
  },
};

/** For a method that throws the same error again and again, such as a cache miss. */
let lastGrpcFailure: { readonly error: ConnectError; readonly end: ResponseEnd } | undefined;

function grpcEnd(error: ConnectError | undefined, own: Headers | undefined): ResponseEnd {
  return { trailers: Object.fromEntries(withPlainMessage(trailersOf(error, own))) };
}

const grpcWeb: StreamingProtocol = {
  ...grpcHeaders,
  name: 'grpc-web',
  contentType: 'application/grpc-web+proto',
  needsHttp2: false,
  hasEnvelopes: true,
  endFlag: trailerFlag,
  end: (error, own) =>
    (error ?? own) === undefined
      ? grpcWebOk
      : { bytes: envelopeOf(trailerSerialize(trailersOf(error, own)), trailerFlag) },
};

const connect: StreamingProtocol = {
  name: 'connect',
  contentType: 'application/connect+proto',
  needsHttp2: false,
  encodingHeader: 'connect-content-encoding',
  acceptEncodingHeader: 'connect-accept-encoding',
  timeoutHeader: 'connect-timeout-ms',
  parseTimeout: parseConnectTimeout,
  hasEnvelopes: true,
  endFlag: endStreamFlag,
  end: (error, own) => {
    if ((error ?? own) === undefined) return connectOk;
    const json = JSON.stringify(endStreamToJson(new Headers(own), error, undefined));
    return { bytes: envelopeOf(Buffer.from(json), endStreamFlag) };
  },
};

export const unaryConnect: UnaryProtocol = {
  name: 'connect',
  contentType: 'application/proto',
  hasEnvelopes: false,
  needsHttp2: false,
  encodingHeader: 'content-encoding',
  acceptEncodingHeader: 'accept-encoding',
  timeoutHeader: 'connect-timeout-ms',
  parseTimeout: parseConnectTimeout,
};

function trailersOf(error: ConnectError | undefined, own: Headers | undefined): Headers {
  return setTrailerStatus(new Headers(own), error);
}

const grpcWebText: StreamingProtocol = { ...grpcWeb, contentType: textResponseType, format: 'base64' };

const byContentType = new Map<string, RpcProtocol>([
  ['application/grpc', grpc],
  ['application/grpc+proto', grpc],
  ['application/grpc-web', grpcWeb],
  ['application/grpc-web+proto', grpcWeb],
  ['application/connect+proto', connect],
  ['application/proto', unaryConnect],
  ['application/grpc-web-text', grpcWebText],
  ['application/grpc-web-text+proto', grpcWebText],
  ['application/connect+json', { ...connect, contentType: 'application/connect+json', format: 'json' }],
  ['application/json', { ...unaryConnect, contentType: 'application/json', format: 'json' }],
]);

/** Undefined for content types that only the general handler serves. */
export function fastPathProtocol(contentType: string | undefined): RpcProtocol | undefined {
  return contentType === undefined ? undefined : byContentType.get(contentType);
}

/** Accepts any message format. Undefined for unary Connect, which uses HTTP errors. */
export function streamingProtocol(contentType: string): StreamingProtocol | undefined {
  if (/^application\/grpc-web\b/i.test(contentType)) return grpcWeb;
  if (/^application\/grpc\b/i.test(contentType)) return grpc;
  return /^application\/connect\+/i.test(contentType) ? connect : undefined;
}
