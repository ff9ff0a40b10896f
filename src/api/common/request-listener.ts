// The shape of every handler here: what connections of HTTP/1.1 and of HTTP/2 both call with a request. Where the versions differ,
// `'http2' in request` tells them apart.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { ServerStream } from '../../lib/http2/server-stream.js';
import type { Http2Request, Http2Response } from './http2-request.js';
import type { GetListener } from './plain-gets.js';

export type NodeRequest = IncomingMessage | Http2Request;
export type NodeResponse = ServerResponse | Http2Response;
export type RequestListener = (request: NodeRequest, response: NodeResponse) => void;

/** Gets a stream of HTTP/2 before it becomes a request and a response. Returns true if it takes the stream. */
export type StreamListener = (stream: ServerStream) => boolean;

/** The handlers behind one address. */
export interface RequestListeners {
  readonly handler: RequestListener;
  /** Asked first about every stream of HTTP/2. */
  readonly streams: StreamListener;
  /** Asked first about GETs of blobs over HTTP/1.1; undefined where Node's server gets them all. */
  readonly gets?: GetListener | undefined;
}
