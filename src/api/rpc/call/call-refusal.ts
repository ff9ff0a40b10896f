// Builds the error response for a call that is refused before it reaches a method: the method is unknown, the origin
// check fails, or the listener serves no RPC. It uses the call's protocol, because gRPC clients do not understand HTTP
// errors.

import { Code, ConnectError } from '@connectrpc/connect';
import { errorToJsonBytes } from '@connectrpc/connect/protocol-connect';
import { errorCode } from '../../../base/errors.js';
import { asConnectError, httpStatus, noRouteMessage, publicMessage, shortened } from '../../common/error-map.js';
import { streamingProtocol } from './protocols.js';
import { binaryTypeOf } from './web-text.js';

export interface CallRefusal {
  readonly status: number;
  readonly contentType: string;
  readonly body: Buffer;
  readonly trailers: Readonly<Record<string, string>>;
}

const methodPath = /^\/(?:\w+\.)+\w+\/\w+$/;
const callType = /^application\/(grpc|connect|proto|json)\b/i;

/** Undefined if the request does not look like an RPC. */
export function callRefusal(path: string, contentType: string | undefined, error: unknown): CallRefusal | undefined {
  if (contentType === undefined || !methodPath.test(path) || !callType.test(contentType)) return undefined;
  const wireError =
    errorCode(error) === 'not_found' ? unknownMethod(path, publicMessage(error)) : asConnectError(error);
  const protocol = streamingProtocol(contentType);
  if (protocol === undefined) {
    const body = Buffer.from(errorToJsonBytes(wireError, undefined));
    return { status: httpStatus(errorCode(error)), contentType: 'application/json', body, trailers: {} };
  }
  const { bytes = new Uint8Array(0), trailers = {} } = protocol.end(wireError);
  const body = Buffer.from(bytes);
  const isText = binaryTypeOf(contentType) !== undefined;
  return { status: 200, contentType, body: isText ? Buffer.from(body.toString('base64')) : body, trailers };
}

function unknownMethod(path: string, cause: string): ConnectError {
  const message = `unknown method ${path.slice(1)}${cause === noRouteMessage ? '' : `; ${cause}`}`;
  return new ConnectError(shortened(message), Code.Unimplemented);
}
