// The forward proxy of a server. As in Node's own clients, the proxy variables apply only with `NODE_USE_ENV_PROXY=1`.

import { createSecureContext } from 'node:tls';
import { findProxy, hostAndPortOf } from '../../base/node/network.js';
import { openRoute, type Route } from '../../base/node/route.js';
import type { Address } from './address.js';
import { type Credentials, tlsOptions } from './connect-options.js';

/** Adds the proxy that the environment names. Throws `invalid_argument` unless that has an HTTP or HTTPS URL. */
export function withProxy(address: Address): Address {
  const proxy = process.env.NODE_USE_ENV_PROXY === '1' ? findProxy(new URL(address.origin), process.env) : undefined;
  return proxy === undefined ? address : { ...address, proxy: { url: proxy, host: hostAndPortOf(proxy) } };
}

/** Undefined for an address without a proxy. */
export function openProxyRoute(
  { origin, proxy }: Address,
  credentials: Credentials,
  maxSockets: number,
): Route | undefined {
  if (proxy === undefined) return undefined;
  const tls = tlsOptions(credentials);
  const secureContext = Object.keys(tls).length === 0 ? undefined : createSecureContext(tls);
  return openRoute(new URL(origin), { secureContext, proxyFor: () => proxy.url }, maxSockets);
}
