// The two endpoints of a call's connection.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { HandlerContext } from '@connectrpc/connect';
import { createContextKey } from '@connectrpc/connect';
import ipaddr from 'ipaddr.js';
import type { SocketAddressSchema } from '../../../gen/zako/v1/net/net_pb.js';
import type { NodeRequest } from '../../common/request-listener.js';

/** An IPv4 or IPv6 literal and a port. */
export interface SocketEndpoint {
  readonly ip: string;
  readonly port: number;
}

/** The Node request of a call; undefined when a call did not come over a socket. */
export const nodeRequestKey = createContextKey<NodeRequest | undefined>(undefined, { description: 'Node request' });

/** Identifies the HTTP/2 connection of a request. */
export function sessionOf(request: NodeRequest | undefined): object | undefined {
  return request !== undefined && 'http2' in request ? request.socket : undefined;
}

/** Whether the client connects from loopback. A local proxy also does. */
export function isLocalPeer(context: Pick<HandlerContext, 'values'>): boolean {
  const remoteAddress = context.values.get(nodeRequestKey)?.socket.remoteAddress;
  return remoteAddress !== undefined && ipaddr.process(remoteAddress).range() === 'loopback';
}

/** The address and port the caller reached; undefined when the call did not come over a socket. */
export function localEndpoint(context: Pick<HandlerContext, 'values'>): SocketEndpoint | undefined {
  const socket = context.values.get(nodeRequestKey)?.socket;
  if (socket?.localAddress === undefined || socket.localPort === undefined) return undefined;
  return { ip: socket.localAddress, port: socket.localPort };
}

/** Encodes IPv4 addresses, including IPv4-mapped ones, as numbers. The address must be an IP literal. */
export function toSocketAddress({ ip, port }: SocketEndpoint): MessageInitShape<typeof SocketAddressSchema> {
  const address = ipaddr.process(ip);
  const bytes = Uint8Array.from(address.toByteArray());
  if (address.kind() === 'ipv6') return { ip: { ipAddr: { case: 'v6', value: bytes } }, port };
  return { ip: { ipAddr: { case: 'v4', value: new DataView(bytes.buffer).getUint32(0) } }, port };
}
