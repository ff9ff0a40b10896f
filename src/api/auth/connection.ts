// Who is at the other end of a connection, as far as the socket tells: the peer's address and its certificate. The socket is
// asked once for each connection, since Node answers slowly.

import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import ipaddr from 'ipaddr.js';
import type { Caller } from './credentials.js';

export interface Connection extends Omit<Caller, 'authorization'> {
  /** `ip:port`, `[ip]:port` for IPv6; empty when the connection is gone. */
  readonly peer: string;
}

type PeerSocket = Pick<Socket, 'remoteAddress' | 'remotePort'> &
  Partial<Pick<TLSSocket, 'authorized' | 'getPeerCertificate'>>;

const gone: Connection = { peer: '', address: '', certificateName: undefined };
const known = new WeakMap<object, Connection>();

export function connectionOf(socket: PeerSocket): Connection {
  let connection = known.get(socket);
  if (connection === undefined) {
    connection = look(socket);
    if (connection !== gone) known.set(socket, connection);
  }
  return connection;
}

function look(socket: PeerSocket): Connection {
  const { remoteAddress, remotePort } = socket;
  if (remoteAddress === undefined || remotePort === undefined) return gone;
  const parsed = ipaddr.process(remoteAddress);
  const address = parsed.toString();
  const peer = parsed.kind() === 'ipv6' ? `[${address}]:${remotePort}` : `${address}:${remotePort}`;
  return { peer, address, certificateName: certificateName(socket) };
}

/** The common name in the client's certificate, if the configured authorities vouch for the certificate. */
function certificateName(socket: PeerSocket): string | undefined {
  if (socket.authorized !== true) return undefined;
  const names = socket.getPeerCertificate?.().subject?.CN as string | string[] | undefined;
  // A certificate with several common names names nobody.
  return typeof names === 'string' ? names : undefined;
}

/** IPv6 addresses count by their /64, all of which belongs to one home or machine. */
export function addressKey(address: string): string {
  if (!ipaddr.isValid(address)) return '';
  const parsed = ipaddr.process(address);
  return parsed.kind() === 'ipv6' ? parsed.toNormalizedString().split(':').slice(0, 4).join(':') : parsed.toString();
}
