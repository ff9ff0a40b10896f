// The HTTP/2 connections to Raft peers and to etcd. A server that shuts down may close a stream with neither a response
// nor an error code. Connect would then wait forever, and silently discard what the caller sends on that stream.

import { type ClientHttp2Stream, constants } from 'node:http2';
import { Code, ConnectError } from '@connectrpc/connect';
import { Http2SessionManager } from '@connectrpc/connect-node';

export class SessionManager extends Http2SessionManager {
  override async request(...args: Parameters<Http2SessionManager['request']>): Promise<ClientHttp2Stream> {
    const stream = await super.request(...args);
    const fail = () => {
      if (stream.rstCode !== constants.NGHTTP2_NO_ERROR) return;
      stream.emit('error', new ConnectError('the stream was closed without a response', Code.Unavailable));
    };
    return stream.once('close', fail).once('response', () => stream.off('close', fail));
  }
}
