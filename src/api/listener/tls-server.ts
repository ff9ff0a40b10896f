// Terminates TLS on accepted sockets, and negotiates the protocol with ALPN (RFC 7301). Certificates can be replaced at
// any time; open connections keep theirs.

import type { Socket } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { connectionLimits } from '../../base/limits/connection.js';
import { setCertificateAccount } from '../auth/connection.js';

/** PEM-encoded. */
export interface Certificates {
  readonly cert: string;
  readonly key: string;
  /** If set, the server asks clients for a certificate from one of these CAs. */
  readonly clientCa: string | undefined;
}

export interface TlsServer {
  /** Takes ownership of a socket, and calls `done` after the handshake. A failed handshake closes the socket. */
  decrypt(socket: Socket, done: (decrypted: TLSSocket) => void): void;
  setCertificates(certificates: Certificates): void;
}

/** With `clientAccount`, a client certificate is optional, and every valid one stands for that account. */
export function createTlsServer(certificates: Certificates, clientAccount?: string): TlsServer {
  /** Keyed by both endpoints, because Node does not expose the raw socket of a TLS socket. */
  const waiting = new Map<string, (decrypted: TLSSocket) => void>();
  const requestsClientCertificates = certificates.clientCa !== undefined;
  const server = createServer({
    ...contextOf(certificates),
    ALPNProtocols: ['h2', 'http/1.1'],
    handshakeTimeout: connectionLimits.firstBytesMillisecondsMax,
    requestCert: requestsClientCertificates,
    rejectUnauthorized: requestsClientCertificates && clientAccount === undefined,
  });
  server.on('secureConnection', (decrypted) => {
    const done = waiting.get(endsOf(decrypted));
    // `authorized` alone is not enough: it is also true for a resumed TLS 1.3 session that never had a certificate.
    const hasOptionalCertificate = clientAccount !== undefined && decrypted.getPeerCertificate()?.raw !== undefined;
    if (done === undefined || (hasOptionalCertificate && !decrypted.authorized)) {
      decrypted.destroy();
      return;
    }
    if (hasOptionalCertificate) setCertificateAccount(decrypted, clientAccount);
    done(decrypted);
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
