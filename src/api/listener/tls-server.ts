// The server's end of TLS on connections that a listener has accepted. The decrypted bytes come out of another socket. It knows
// the protocol that both sides agreed on (ALPN, RFC 7301), if they did; otherwise its first bytes tell, as on a plain port.
// Certificates may be changed at any time; open connections keep theirs.

import type { Socket } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { limits } from '../../base/limits.js';

/** In PEM. */
export interface Certificates {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** Clients need a certificate from one of these authorities, and are refused otherwise. Undefined: they need none. */
  readonly clientCa: Buffer | undefined;
}

export interface TlsEnd {
  /** Takes over an accepted socket; calls back once the handshake is done. One that fails ends the socket. */
  decrypt(socket: Socket, done: (decrypted: TLSSocket) => void): void;
  setCertificates(certificates: Certificates): void;
}

export function createTlsEnd(certificates: Certificates): TlsEnd {
  /** By the addresses of both ends: Node does not tell which socket a decrypted one came from. */
  const waiting = new Map<string, (decrypted: TLSSocket) => void>();
  const asksForCertificates = certificates.clientCa !== undefined;
  const server = createServer({
    ...contextOf(certificates),
    ALPNProtocols: ['h2', 'http/1.1'],
    handshakeTimeout: limits.firstBytesMillisecondsMax,
    requestCert: asksForCertificates,
    rejectUnauthorized: asksForCertificates,
  });
  server.on('secureConnection', (decrypted) => {
    const done = waiting.get(endsOf(decrypted));
    if (done === undefined) decrypted.destroy();
    else done(decrypted);
  });
  // A client that fails the handshake, or has no good certificate, is told so by TLS itself.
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
