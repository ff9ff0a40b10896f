// Terminates TLS on accepted sockets, and negotiates the protocol with ALPN (RFC 7301). Certificates can be replaced at
// any time; open connections keep theirs.

import type { Socket } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { limits } from '../../base/limits.js';

/** PEM-encoded. */
export interface Certificates {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** If set, clients must present a certificate from one of these CAs. */
  readonly clientCa: Buffer | undefined;
}

export interface TlsServer {
  /** Takes ownership of a socket, and calls `done` after the handshake. A failed handshake closes the socket. */
  decrypt(socket: Socket, done: (decrypted: TLSSocket) => void): void;
  setCertificates(certificates: Certificates): void;
}

export function createTlsServer(certificates: Certificates): TlsServer {
  /** Keyed by both endpoints, because Node does not expose the raw socket of a TLS socket. */
  const waiting = new Map<string, (decrypted: TLSSocket) => void>();
  const requestsClientCertificates = certificates.clientCa !== undefined;
  const server = createServer({
    ...contextOf(certificates),
    ALPNProtocols: ['h2', 'http/1.1'],
    handshakeTimeout: limits.firstBytesMillisecondsMax,
    requestCert: requestsClientCertificates,
    rejectUnauthorized: requestsClientCertificates,
  });
  server.on('secureConnection', (decrypted) => {
    const done = waiting.get(endsOf(decrypted));
    if (done === undefined) decrypted.destroy();
    else done(decrypted);
  });
  // TLS itself reports a failed handshake or a bad certificate to the client.
  server.on('tlsClientError', (_, socket) => socket.destroy());
  return {
    decrypt(socket, done) {
      // The decrypted socket reports the same error.
      socket.on('error', () => {});
      const ends = endsOf(socket);
      waiting.set(ends, done);
      socket.once('close', () => {
        if (waiting.get(ends) === done) waiting.delete(ends);
      });
      server.emit('connection', socket);
    },
    setCertificates: (changed) => server.setSecureContext(contextOf(changed)),
  };
}

function contextOf({ cert, key, clientCa }: Certificates) {
  return { cert, key, ...(clientCa !== undefined && { ca: clientCa }), minVersion: 'TLSv1.2' } as const;
}

function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}
