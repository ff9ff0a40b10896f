// The differences between the three streaming protocols: content types, header names, deadline format, and how a
// response ends. gRPC ends with HTTP trailers and so needs HTTP/2; gRPC-Web ends with an envelope of trailers as text,
// and Connect with an envelope of JSON. The fast path serves only binary messages, and encodes errors with the same
// functions as the general handler.

import type { ConnectError } from '@connectrpc/connect';
import {
  endStreamFlag,
  endStreamToJson,
  parseTimeout as parseConnectTimeout,
} from '@connectrpc/connect/protocol-connect';
import { parseTimeout as parseGrpcTimeout, setTrailerStatus } from '@connectrpc/connect/protocol-grpc';
import { trailerFlag, trailerSerialize } from '@connectrpc/connect/protocol-grpc-web';
import { envelopeOf } from '../../../base/envelope.js';
import type { CallRecord } from '../../common/call-log.js';
import { withPlainMessage } from './grpc-message.js';

/** The end of a response: a final envelope, or HTTP trailers. */
export interface ResponseEnd {
  readonly bytes?: Uint8Array;
  readonly trailers?: Readonly<Record<string, string>>;
}

/** A response without trailers, whose headers depend on the outcome of the call. */
export interface WholeResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number | string[]>>;
  readonly body: readonly Uint8Array[];
}

export interface StreamingProtocol {
  readonly name: CallRecord['protocol'];
  /** The content type of responses, whichever alias the request used. */
  readonly contentType: string;
  readonly needsHttp2: boolean;
  readonly encodingHeader: string;
  readonly acceptEncodingHeader: string;
  readonly timeoutHeader: string;
  readonly parseTimeout: typeof parseGrpcTimeout;
  /** The flag of the end-of-stream envelope. Such envelopes are ignored in requests. */
  readonly endFlag: number;
  end(error: ConnectError | undefined): ResponseEnd;
}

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
  endFlag: 0,
  end: (error) =>
    error === undefined ? grpcOk : { trailers: Object.fromEntries(withPlainMessage(errorTrailers(error))) },
};

const grpcWeb: StreamingProtocol = {
  ...grpcHeaders,
  name: 'grpc-web',
  contentType: 'application/grpc-web+proto',
  needsHttp2: false,
  endFlag: trailerFlag,
  end: (error) =>
    error === undefined ? grpcWebOk : { bytes: envelopeOf(trailerSerialize(errorTrailers(error)), trailerFlag) },
};

const connect: StreamingProtocol = {
  name: 'connect',
  contentType: 'application/connect+proto',
  needsHttp2: false,
  encodingHeader: 'connect-content-encoding',
  acceptEncodingHeader: 'connect-accept-encoding',
  timeoutHeader: 'connect-timeout-ms',
  parseTimeout: parseConnectTimeout,
  endFlag: endStreamFlag,
  end: (error) => {
    if (error === undefined) return connectOk;
    const json = JSON.stringify(endStreamToJson(new Headers(), error, undefined));
    return { bytes: envelopeOf(Buffer.from(json), endStreamFlag) };
  },
};

function errorTrailers(error: ConnectError): Headers {
  return setTrailerStatus(new Headers(), error);
}

const byContentType = new Map<string, StreamingProtocol>([
  ['application/grpc', grpc],
  ['application/grpc+proto', grpc],
  ['application/grpc-web', grpcWeb],
  ['application/grpc-web+proto', grpcWeb],
  ['application/connect+proto', connect],
]);

/** Undefined for content types that only the general handler serves. */
export function fastPathProtocol(contentType: string | undefined): StreamingProtocol | undefined {
  return contentType === undefined ? undefined : byContentType.get(contentType);
}

/** Accepts any message format. Undefined for unary Connect, which uses HTTP errors. */
export function streamingProtocol(contentType: string): StreamingProtocol | undefined {
  if (/^application\/grpc-web\b/i.test(contentType)) return grpcWeb;
  if (/^application\/grpc\b/i.test(contentType)) return grpc;
  return /^application\/connect\+/i.test(contentType) ? connect : undefined;
}
