// Normalizes the host of a request before anything else reads it. Node's HTTP/2 client, and therefore ours, sends IPv6
// addresses without brackets (`::1:9000`), which is not valid in a URL. A client that takes the server for a proxy
// sends an absolute URL. Bazel sends the `user:password@` of a gRPC URL as part of the host. gRPC's C core sends
// all addresses of an `ipv4:` or `ipv6:` target.

import { unescape as percentDecode } from 'node:querystring';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { NodeRequest } from './request-listener.js';

const bareIpv6 = /^([0-9a-f]*:[0-9a-f:.]*):(\d+)$/i;
/** Only IP addresses count: a host name may have a comma, and must reach the host check whole. */
const address = String.raw`(?:\d+\.\d+\.\d+\.\d+|\[[0-9a-f:.]+\])(?::\d+)?`;
const addressList = new RegExp(`^(${address})(?:,${address})+$`, 'i');
/** Cached host names that have passed the host check. */
const hostsRememberedCountMax = 64;

/** The default Host for HTTP/1.0, which load balancers use and browsers do not. It passes the host check. */
export const http10DefaultHost = 'localhost';

/**
 * Adds missing IPv6 brackets to `:authority` and Host, and a default Host to HTTP/1.0 requests. Removes credentials from
 * them, which become the Authorization header unless the request has one. Reduces a list of addresses to its first.
 */
export function normalizeAuthority({
  headers,
  httpVersion,
}: Pick<NodeRequest, 'headers'> & { httpVersion?: string }): void {
  if (httpVersion === '1.0') headers.host ??= http10DefaultHost;
  for (const name of [':authority', 'host']) {
    const value = headers[name];
    if (typeof value !== 'string') continue;
    const hostStart = value.lastIndexOf('@') + 1;
    if (hostStart === 0 && !bareIpv6.test(value) && !addressList.test(value)) continue;
    headers[name] = value.slice(hostStart).replace(bareIpv6, '[$1]:$2').replace(addressList, '$1');
    if (hostStart === 0) continue;
    headers.authorization ??= `Basic ${Buffer.from(percentDecode(value.slice(0, hostStart - 1))).toString('base64')}`;
  }
}

/** Duplicate Host headers are invalid (RFC 9112 section 3.2): a proxy may have routed by the other one. */
export function hasTwoHosts(request: NodeRequest): boolean {
  if ('http2' in request) return false;
  const { rawHeaders } = request;
  let count = 0;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i]!.length === 4 && rawHeaders[i]!.toLowerCase() === 'host') count++;
  }
  return count > 1;
}

const absoluteForm = /^https?:\/\/([^/?#]*)(.*)$/is;

/** Reduces an absolute URL (RFC 9112 section 3.2.2) to its path. The URL's host overrides the Host header. */
export function normalizeTarget(request: Pick<NodeRequest, 'headers' | 'url'>): void {
  if (request.url?.startsWith('/') !== false) return;
  const [, host, rest] = absoluteForm.exec(request.url) ?? [];
  if (host === undefined || rest === undefined) return;
  request.headers.host = host;
  request.url = rest.startsWith('/') ? rest : `/${rest}`;
}

/** Wraps a slow check in a bounded cache of the hosts that passed it. */
export function cachedHostCheck(check: (host: string) => boolean): (host: string) => boolean {
  const known = boundedMap<string, true>(hostsRememberedCountMax);
  return (host) => {
    if (known.has(host)) return true;
    if (!check(host)) return false;
    known.set(host, true);
    return true;
  };
}

/** Whether `host[:port]` is valid in a URL. */
export const isHost = cachedHostCheck((host) => URL.canParse(`http://${host}`));
