// The address and client certificate of a connection's peer, cached per socket because Node's getters are slow.

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import ipaddr from 'ipaddr.js';
import type { Caller } from './credentials.js';
import type { TrustedProxies } from './trusted-proxies.js';

export interface Connection extends Omit<Caller, 'authorization'> {
  /** `ip:port`, or `[ip]:port` for IPv6; empty if the connection is closed. */
  readonly peer: string;
}

export type PeerSocket = Pick<Socket, 'remoteAddress' | 'remotePort'> &
  Partial<Pick<TLSSocket, 'authorized' | 'getPeerCertificate'>> & { readonly certificateAccount?: string | undefined };

const gone: Connection = { peer: '', address: '', certificateName: undefined };
const known = new WeakMap<object, Connection>();

export function connectionOf(socket: PeerSocket): Connection {
  let connection = known.get(socket);
  if (connection === undefined) {
    connection = readConnection(socket);
    if (connection !== gone) known.set(socket, connection);
  }
  return connection;
}

export interface ProxyDeps {
  readonly proxies?: TrustedProxies | undefined;
}

interface ClientRequest {
  readonly socket: PeerSocket;
  readonly headers: IncomingHttpHeaders;
}

/** Like `connectionOf`, but behind a trusted proxy it has the address of the proxy's client, and the port 0. */
export function clientOf({ proxies }: ProxyDeps, { socket, headers }: ClientRequest): Connection {
  const connection = connectionOf(socket);
  const forwardedFor = headers['x-forwarded-for'];
  if (forwardedFor === undefined || proxies === undefined) return connection;
  const address = proxies.clientAddress(connection.address, String(forwardedFor));
  if (address === connection.address) return connection;
  return { ...connection, address, peer: address.includes(':') ? `[${address}]:0` : `${address}:0` };
}

function readConnection(socket: PeerSocket): Connection {
  const { remoteAddress, remotePort } = socket;
  if (remoteAddress === undefined || remotePort === undefined) return gone;
  const parsed = ipaddr.process(remoteAddress);
  const address = parsed.toString();
  const peer = parsed.kind() === 'ipv6' ? `[${address}]:${remotePort}` : `${address}:${remotePort}`;
  return { peer, address, certificateName: certificateName(socket) };
}

/** Makes a verified certificate stand for this account. It is a property, because `node:http2` wraps its sockets. */
export function setCertificateAccount(socket: Socket, account: string | undefined): void {
  Object.defineProperty(socket, 'certificateAccount', { value: account });
}

/** The account that the client certificate stands for, if it was verified: by default, its common name. */
export function certificateName(socket: PeerSocket): string | undefined {
  if (socket.certificateAccount !== undefined) return socket.certificateAccount;
  if (socket.authorized !== true) return undefined;
  const names = socket.getPeerCertificate?.().subject?.CN as string | string[] | undefined;
  // A certificate with several common names is ambiguous, and identifies no account.
  return typeof names === 'string' ? names : undefined;
}

/** The key for per-address limits. IPv6 addresses are grouped by /64, which one household or host typically owns. */
export function addressKey(address: string): string {
  if (!ipaddr.isValid(address)) return '';
  const parsed = ipaddr.process(address);
  return parsed.kind() === 'ipv6' ? parsed.toNormalizedString().split(':').slice(0, 4).join(':') : parsed.toString();
}
