// The host that a request is sent to, in the spellings that clients have for it. Node's HTTP/2 client, and so our own, writes an
// IPv6 address without brackets: `::1:9000`. No URL can be made of that, so it is corrected before anything else reads it. And
// a client that takes this server for a proxy sends the whole URL.

import { limits } from '../../base/limits.js';
import type { NodeRequest } from './request-listener.js';

const bareIpv6 = /^([0-9a-f]*:[0-9a-f:.]*):(\d+)$/i;

/** The Host of HTTP/1.0 requests without one. It passes the guard: load balancers ask for health that way, browsers never do. */
export const hostOfOldRequests = 'localhost';

/** Adds the brackets where they are missing in `:authority` and Host, and a Host where HTTP/1.0 has none. */
export function mendAuthority({ headers, httpVersion }: Pick<NodeRequest, 'headers'> & { httpVersion?: string }): void {
  if (httpVersion === '1.0') headers.host ??= hostOfOldRequests;
  for (const name of [':authority', 'host']) {
    const value = headers[name];
    if (typeof value === 'string' && bareIpv6.test(value)) headers[name] = value.replace(bareIpv6, '[$1]:$2');
  }
}

/** Several Hosts make a request invalid (RFC 9112 section 3.2): a proxy in front may have relied on another one than we do. */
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

/** Replaces a whole URL (RFC 9112 section 3.2.2) by the path in it. The URL's host counts, not the Host header. */
export function mendTarget(request: Pick<NodeRequest, 'headers' | 'url'>): void {
  if (request.url?.startsWith('/') !== false) return;
  const [, host, rest] = absoluteForm.exec(request.url) ?? [];
  if (host === undefined || rest === undefined) return;
  request.headers.host = host;
  request.url = rest.startsWith('/') ? rest : `/${rest}`;
}

/** Remembers for which hosts `ask`, which is slow, has answered true. The number of hosts is bounded. */
export function rememberingHosts(ask: (host: string) => boolean): (host: string) => boolean {
  const known = new Set<string>();
  return (host) => {
    if (known.has(host)) return true;
    if (!ask(host)) return false;
    if (known.size >= limits.hostsRememberedCountMax) known.clear();
    known.add(host);
    return true;
  };
}

/** Whether a URL can be made of a host and its port. */
export const isHost = rememberingHosts((host) => URL.canParse(`http://${host}`));
