// The listener for peer traffic. It has its own port, so that client requests cannot delay heartbeats. With mutual TLS
// it admits only nodes: certificates signed by the group's CA that have `OU=node`.

import { createSecureServer, createServer, type Http2Server, type ServerHttp2Session } from 'node:http2';
import type { AddressInfo, Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { connectNodeAdapter } from '@connectrpc/connect-node';
import { connectionLimits } from '../../base/limits/connection.js';
import { listenFailure } from '../../base/node/listen-failure.js';
import { PeerService } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { exchangePath, raftPeerMessageBytesMax, serveExchange } from './exchange-stream.js';
import type { PeerTls } from './peer-links.js';
import { type PeerHost, peerService } from './peer-service.js';

export interface PeerListener {
  readonly port: number;
  serve(): void;
  /** Applies to new connections. */
  setTls(tls: PeerTls): void;
  close(): Promise<void>;
}

export interface ListenOptions {
  readonly listen: { readonly host: string; readonly port: number };
  readonly tls: PeerTls | undefined;
}

/** Throws `unavailable` if it cannot listen on the address. */
export async function listenToPeers(host: PeerHost, { listen, tls }: ListenOptions): Promise<PeerListener> {
  const sessions = new Set<ServerHttp2Session>();
  const sockets = new Set<Socket>();
  const settings = { settings: { maxConcurrentStreams: connectionLimits.streamsPerSessionCountMax } };
  const secure =
    tls && createSecureServer({ ...tls, ...settings, requestCert: true, rejectUnauthorized: true, allowHTTP1: false });
  const server: Http2Server = secure ?? createServer(settings);
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
  });
  server.on('session', (session) => {
    sessions.add(session);
    session.on('close', () => sessions.delete(session));
    session.on('error', () => {});
    if (tls !== undefined && !isNode(session.socket as TLSSocket)) session.destroy();
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => reject(listenFailure(cause, listen, '--peer-listen')));
    server.listen(listen.port, listen.host, resolve);
  });
  return {
    port: (server.address() as AddressInfo).port,
    setTls: (changed) => secure?.setSecureContext(changed),
    serve() {
      const { calls, receiveExchange } = peerService(host);
      const routes = connectNodeAdapter({
        routes: (router) => router.service(PeerService, calls),
        // Nodes do not compress, and accepting compression would allow decompression bombs.
        acceptCompression: [],
        binaryOptions: { readUnknownFields: false },
        readMaxBytes: raftPeerMessageBytesMax,
      });
      server.on('request', (request, response) => {
        if (request.url === exchangePath) serveExchange(request, response, receiveExchange());
        else routes(request, response);
      });
    },
    async close() {
      const closed = new Promise<void>((resolve) => {
        server.close(() => resolve());
      });
      for (const session of sessions) session.destroy();
      // A session only ends its side of the connection, and a peer that hangs never ends the other.
      for (const socket of sockets) socket.destroy();
      await closed;
    },
  };
}

function isNode(socket: TLSSocket): boolean {
  const unit = socket.getPeerCertificate().subject?.OU as string | string[] | undefined;
  return Array.isArray(unit) ? unit.includes('node') : unit === 'node';
}
