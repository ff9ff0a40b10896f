// Serves all protocols on one port, with or without TLS. Unless ALPN has chosen the protocol, the listener sniffs the
// first bytes of a connection, puts them back, and hands the socket to an inner server:
//   `PRI ` (the client preface, RFC 9113 section 3.4)  → HTTP/2
//   `LMOF` (see docs/reference/lmof.md)                → LMOF, if enabled
//   anything else                                      → HTTP/1.1, which may upgrade to WebSocket
// The listener owns a socket until the handover, and tracks all sockets until they close.

import { createServer as createHttp1Server, type Server as Http1Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import type { Logger } from '../../base/monitoring/logger.js';
import { OpenStreams } from '../../lib/http2/open-streams.js';
import type { ServerStream } from '../../lib/http2/server-stream.js';
import { failResponse, failStream, logException } from '../common/contain-errors.js';
import { GetFastPathConnections } from '../common/get-fast-path-connections.js';
import { requestOf } from '../common/http2-request.js';
import type { RequestListener, RequestListeners } from '../common/request-listener.js';
import { lmofMagic } from '../lmof/header.js';
import { createListener, type Listener } from './acceptor.js';
import { ownHttp2 } from './http2-server.js';
import { nodeHttp2 } from './node-http2.js';
import { serveHttp1 } from './serve-http1.js';
import type { TlsServer } from './tls-server.js';
import { serveUpgrades } from './upgrades.js';
import { handshakeOf } from './web-socket/handshake.js';

/** Bytes read from a new connection to detect its protocol. */
const firstBytesMax = 24;
/** Timeout for request headers. The whole request has none, since uploads may be long. */
const headersMillisecondsMax = 60_000;

/** A connection that is not HTTP. */
interface OtherConnection {
  /** Resolves when the connection has ended. */
  run(): Promise<void>;
  /** Responds to the requests already read, then closes the connection. */
  drain(): void;
}

export type Http2Kind = 'own' | 'node';

export interface ProtocolListenerDeps {
  /** Handles requests of both HTTP versions, including those that expect `100 Continue`. */
  readonly handler: RequestListeners['handler'];
  readonly streams?: RequestListeners['streams'] | undefined;
  readonly gets?: RequestListeners['gets'];
  readonly webSockets?: RequestListeners['webSockets'];
  /** Takes LMOF connections, if LMOF is enabled. */
  readonly lmof?: ((socket: Socket) => OtherConnection) | undefined;
  readonly tls?: TlsServer | undefined;
  readonly clock: Clock;
  /** Logs exceptions that escape the handlers. */
  readonly logger: Logger;
  /** Pays for enlarged HTTP/2 flow-control windows. */
  readonly budget: ByteBudget;
  /** The HTTP/2 implementation; `own` by default. */
  readonly http2?: Http2Kind | undefined;
  /** The timeout for the first bytes; defaults to the limit. */
  readonly firstBytesMilliseconds?: number | undefined;
  /** The timeout for a request's headers; defaults to the limit. */
  readonly headersMilliseconds?: number | undefined;
}

export interface ProtocolListener extends Pick<Listener, 'listen'> {
  /** Takes a connection that was accepted elsewhere. */
  accept(socket: Socket): void;
  /** Takes a forwarded connection, which is already decrypted. */
  adopt(socket: Socket): void;
  connections(): number;
  /** Stops accepting, sends GOAWAY to HTTP/2 peers, and closes idle connections. Calls in flight continue. */
  drain(): void;
  /** Resolves when all connections and their work have ended. Call `drain` first. */
  closed(): Promise<void>;
  /** Destroys all remaining connections, even in the middle of a response. */
  destroy(): void;
}

type Protocol = 'http1' | 'http2' | 'lmof';

/** All have the same length. */
const prefaces = [
  { bytes: Buffer.from('PRI '), protocol: 'http2' },
  { bytes: lmofMagic, protocol: 'lmof' },
] as const;

/** Undefined if there are too few bytes to decide. */
function protocolOf(first: Buffer): Protocol | undefined {
  const preface = prefaces.find(({ bytes }) => first.subarray(0, bytes.length).equals(bytes.subarray(0, first.length)));
  if (preface === undefined) return 'http1';
  return first.length >= preface.bytes.length ? preface.protocol : undefined;
}

/** Reads until the protocol is known, however the bytes are split. Destroys the socket on timeout. */
function recognize(socket: Socket, clock: Clock, milliseconds: number, found: (protocol: Protocol) => void): void {
  let first = Buffer.alloc(0);
  const cancelTimeout = clock.after(milliseconds, () => socket.destroy());

  const onReadable = () => {
    for (let piece = socket.read(); piece !== null; piece = socket.read()) first = Buffer.concat([first, piece]);
    const protocol = protocolOf(first);
    if (protocol !== undefined) {
      socket.off('readable', onReadable);
      socket.unshift(first);
      // The stream needs a tick to notice that its `readable` listener is gone. Until then it ignores `pause`, and an
      // unread body would keep flowing in.
      process.nextTick(() => {
        release();
        if (!socket.destroyed) found(protocol);
      });
    } else if (first.length >= firstBytesMax) {
      socket.destroy();
    }
  };
  const onEnd = () => socket.destroy();
  // There is no request yet to report an error for.
  const onError = () => {};
  const release = () => {
    cancelTimeout();
    socket.off('readable', onReadable).off('end', onEnd).off('error', onError).off('close', release);
  };
  socket.on('readable', onReadable).on('end', onEnd).on('error', onError).on('close', release);
}

/** The last response of each connection, until it has been sent. */
const unsentResponses = new WeakMap<Socket, ServerResponse>();

/**
 * An HTTP/1.1 response with a lingering close. After the last response of a connection Node closes both directions, and
 * request bytes that still arrive make the kernel discard the response. This class closes only the sending direction, and
 * the other one when the request has ended or timed out. `linger` may close it earlier.
 */
class LingeringResponse extends ServerResponse {
  constructor(...args: ConstructorParameters<typeof ServerResponse>) {
    super(...args);
    unsentResponses.set(this.req.socket, this);
  }

  /** Node calls this after sending the response, and then `destroySoon` if the connection is to close. */
  override detachSocket(socket: Socket): void {
    super.detachSocket(socket);
    if (unsentResponses.get(socket) === this) unsentResponses.delete(socket);
    const request = this.req;
    if (request.complete) return;
    socket.destroySoon = () => {
      // Restore the prototype's method.
      delete (socket as Partial<Socket>).destroySoon;
      if (request.complete) {
        socket.destroySoon();
        return;
      }
      socket.end();
      // Node's server destroys the socket on timeout.
      socket.setTimeout(connectionLimits.stalledBodyMillisecondsMax);
      request.once('close', () => socket.destroySoon());
    };
  }
}

function createInnerHttp1(deps: ProtocolListenerDeps, handler: RequestListener): Http1Server {
  const server = createHttp1Server(
    {
      ServerResponse: LingeringResponse,
      // A request for any other upgrade, such as the `h2c` that curl and Java offer, is an ordinary request.
      shouldUpgradeCallback: (request) =>
        handshakeOf(request) !== undefined && deps.webSockets?.admits(request) === true,
      // Uploads may take any time. Stalls are detected where the body is read.
      requestTimeout: 0,
      headersTimeout: deps.headersMilliseconds ?? headersMillisecondsMax,
      connectionsCheckingInterval: Math.min(deps.headersMilliseconds ?? headersMillisecondsMax, 10_000),
      keepAliveTimeout: connectionLimits.idleConnectionMillisecondsMax,
    },
    handler,
  );
  server.on('checkContinue', handler);
  // Without this event, a server that never listens enforces no timeouts and closes no idle connections.
  server.emit('listening');
  return server;
}

export function createProtocolListener(deps: ProtocolListenerDeps): ProtocolListener {
  const { logger } = deps;
  const handler: RequestListener = (request, response) => {
    try {
      deps.handler(request, response);
    } catch (error) {
      failResponse(logger, response, error);
    }
  };
  const onException = (error: unknown) => logException(logger, error);
  const onStream = (stream: ServerStream) => {
    try {
      if (deps.streams?.(stream)) return;
      const { request, response } = requestOf(stream);
      handler(request, response);
    } catch (error) {
      failStream(logger, stream, error);
    }
  };
  const http1 = createInnerHttp1(deps, handler);
  const milliseconds = deps.firstBytesMilliseconds ?? connectionLimits.firstBytesMillisecondsMax;
  const http2 = (deps.http2 === 'node' ? nodeHttp2 : ownHttp2)({
    clock: deps.clock,
    budget: deps.budget,
    settingsMilliseconds: milliseconds,
    openStreams: new OpenStreams(),
    onException,
    onStream,
  });
  const gets = deps.gets && new GetFastPathConnections(deps.gets, (socket) => serveHttp1(http1, socket), onException);
  const sockets = new Set<Socket>();
  /** Sockets whose protocol is not known yet. */
  const unidentified = new Set<Socket>();
  /** Each with a promise that resolves when it has ended. */
  const lmofConnections = new Map<OtherConnection, Promise<void>>();
  let draining = false;
  const { promise: whenClosed, resolve: onClosed } = Promise.withResolvers<void>();
  const checkClosed = () => {
    if (draining && !listener.isListening && sockets.size === 0) onClosed();
  };

  const { webSockets, clock } = deps;
  if (webSockets !== undefined) {
    const callDeps = { clock, messageBudget: webSockets.messageBudget, spool: webSockets.spool, onStream, onException };
    serveUpgrades(http1, {
      clock,
      onException,
      unsentResponseOf: (socket) => unsentResponses.get(socket),
      async serve(request) {
        // Most servers never need `ws`.
        const { acceptCall } = await import('./web-socket/web-socket-call.js');
        acceptCall(callDeps, request, handshakeOf(request)!);
      },
    });
  }

  const serveLmof = (connection: OtherConnection) => {
    lmofConnections.set(
      connection,
      connection.run().finally(() => lmofConnections.delete(connection)),
    );
    if (draining) connection.drain();
  };

  const serve = (socket: Socket, protocol: Protocol) => {
    if (protocol === 'lmof' && deps.lmof !== undefined) {
      serveLmof(deps.lmof(socket));
      return;
    }
    // Node's HTTP/1.1 server handles half-open connections itself; an HTTP/2 session would not notice the peer's FIN.
    if (protocol === 'http2') {
      socket.allowHalfOpen = false;
      http2.serve(socket);
    } else if (gets !== undefined) gets.serve(socket);
    else serveHttp1(http1, socket);
  };

  const keep = (socket: Socket) => {
    sockets.add(socket);
    unidentified.add(socket);
    socket.on('close', () => {
      sockets.delete(socket);
      unidentified.delete(socket);
      checkClosed();
    });
  };
  const serveRecognized = (socket: Socket) => {
    recognize(socket, deps.clock, milliseconds, (protocol) => {
      unidentified.delete(socket);
      serve(socket, protocol);
    });
  };
  const accept = (socket: Socket) => {
    // Another acceptor may still hand over connections during the drain.
    if (draining) {
      socket.destroy();
      return;
    }
    keep(socket);
    if (deps.tls === undefined) {
      serveRecognized(socket);
      return;
    }
    const found = (decryptedSocket: Socket, protocol: Protocol) => {
      unidentified.delete(socket);
      serve(decryptedSocket, protocol);
    };
    deps.tls.decrypt(socket, (decrypted) => {
      const agreed = decrypted.alpnProtocol;
      if (agreed === 'h2' || agreed === 'http/1.1') {
        found(decrypted, agreed === 'h2' ? 'http2' : 'http1');
        return;
      }
      recognize(decrypted, deps.clock, milliseconds, (protocol) => {
        // Node's HTTP/2 server relies on this property.
        if (protocol === 'http2') decrypted.alpnProtocol = 'h2';
        found(decrypted, protocol);
      });
    });
  };
  const listener = createListener(accept);

  return {
    listen: (at) => listener.listen(at),
    accept,
    adopt(socket) {
      keep(socket);
      serveRecognized(socket);
    },
    connections: () => sockets.size,
    drain() {
      if (draining) {
        // Some connections may have become idle since the first call.
        http1.closeIdleConnections();
        return;
      }
      draining = true;
      if (listener.isListening) void listener.close().then(checkClosed);
      checkClosed();
      // The callback swallows the error that the server is not listening.
      http1.close(() => {});
      gets?.drain();
      http2.drain();
      for (const connection of lmofConnections.keys()) connection.drain();
      for (const socket of unidentified) socket.destroy();
    },
    async closed() {
      await whenClosed;
      await Promise.all(lmofConnections.values());
    },
    destroy() {
      for (const socket of sockets) socket.destroy();
    },
  };
}
