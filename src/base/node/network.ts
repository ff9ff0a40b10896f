// The settings for reaching another server: its HTTP proxy, and the certificate authorities to trust.

import type { SecureContext } from 'node:tls';
import ipaddr from 'ipaddr.js';
import { CairnError } from '../errors.js';
import { isLoopback } from '../network/loopback.js';

export interface Network {
  /** Undefined for Node's own certificate authorities. */
  readonly secureContext?: SecureContext | undefined;
  /** Undefined for a direct connection. Fails with `invalid_argument` unless the proxy has an HTTP or HTTPS URL. */
  proxyFor(origin: URL): URL | undefined;
}

/** Without the brackets of an IPv6 address, with which it would be resolved as a name. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[(.*)\]$/, '$1');
}

export function hostAndPortOf({ hostname, port, protocol }: URL): string {
  return `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
}

/** Implements `proxyFor` with environment variables. An empty one counts as unset. */
export function findProxy(origin: URL, variables: Readonly<Record<string, string | undefined>>): URL | undefined {
  const read = (name: string) => variables[name.toLowerCase()] || variables[name] || undefined;
  const name = origin.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY';
  const given = read(name);
  const exceptions =
    read('NO_PROXY')
      ?.toLowerCase()
      .match(/[^\s,]+/g) ?? [];
  if (given === undefined || isLoopback(hostOf(origin)) || exceptions.some((entry) => covers(entry, origin)))
    return undefined;
  const url = given.includes('://') ? given : `http://${given}`;
  if (/^https?:/i.test(url) && URL.canParse(url)) return new URL(url);
  // Do not quote the value, which may contain a password.
  throw new CairnError('invalid_argument', `${name} must be an http:// or https:// URL`);
}

/** An entry of `NO_PROXY` is `*`, a CIDR range, or a host with its subdomains and an optional port. */
function covers(entry: string, origin: URL): boolean {
  const host = hostOf(origin);
  if (ipaddr.isValidCIDR(entry) && ipaddr.isValid(host)) {
    const [address, range] = [ipaddr.parse(host), ipaddr.parseCIDR(entry)];
    return address.kind() === range[0].kind() && address.match(range);
  }
  const suffix = `.${entry.replace(/^\*?\./, '')}`;
  return entry === '*' || [host, origin.hostname, hostAndPortOf(origin)].some((name) => `.${name}`.endsWith(suffix));
}
