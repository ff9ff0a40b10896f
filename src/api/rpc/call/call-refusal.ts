// The answer to a call that is refused before any method sees it: there is no such method, a page of another site asks, the
// port serves no RPC. It has the form of the protocol of the call, since a gRPC client does not understand an error of HTTP.

import { Code, ConnectError } from '@connectrpc/connect';
import { errorToJsonBytes } from '@connectrpc/connect/protocol-connect';
import { errorCode } from '../../../base/errors.js';
import { asConnectError, httpStatus, shortened } from '../../common/error-map.js';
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

/** Undefined for a request that is not the call of a method, existing or not. */
export function callRefusal(path: string, contentType: string | undefined, error: unknown): CallRefusal | undefined {
  if (contentType === undefined || !methodPath.test(path) || !callType.test(contentType)) return undefined;
  const told =
    errorCode(error) === 'not_found'
      ? new ConnectError(shortened(`there is no method ${path.slice(1)} here`), Code.Unimplemented)
      : asConnectError(error);
  const protocol = streamingProtocol(contentType);
  if (protocol === undefined) {
    const body = Buffer.from(errorToJsonBytes(told, undefined));
    return { status: httpStatus(errorCode(error)), contentType: 'application/json', body, trailers: {} };
  }
  const { bytes = new Uint8Array(0), trailers = {} } = protocol.end(told);
  const body = Buffer.from(bytes);
  const isText = binaryTypeOf(contentType) !== undefined;
  return { status: 200, contentType, body: isText ? Buffer.from(body.toString('base64')) : body, trailers };
}
