// Fetches the public keys of an OIDC issuer, directly or through an HTTP proxy. It follows no redirect.

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { JSONWebKeySet } from 'jose';
import { accessLimits } from '../../../base/limits/access.js';
import type { Network } from '../../../base/node/network.js';
import { openRoute } from '../../../base/node/route.js';
import { isTrustedUrl } from './issuer-settings.js';

const issuerFetchMillisecondsMax = 5000;

/** Without `keysUrl`, reads it from the issuer's discovery document. */
export async function fetchKeys(url: string, keysUrl: string | undefined, network: Network): Promise<JSONWebKeySet> {
  const signal = AbortSignal.timeout(issuerFetchMillisecondsMax);
  const discover = async () => {
    const discovery = new URL(`${url.replace(/\/$/, '')}/.well-known/openid-configuration`);
    const { issuer, jwks_uri: found } = (await fetchJson(discovery, network, signal)) as Record<string, unknown>;
    if (issuer !== url) throw new Error(`${discovery} names the issuer ${JSON.stringify(issuer)}`);
    if (typeof found !== 'string' || !isTrustedUrl(found)) throw new Error(`${discovery} has no https jwks_uri`);
    return found;
  };
  return (await fetchJson(new URL(keysUrl ?? (await discover())), network, signal)) as JSONWebKeySet;
}

async function fetchJson(url: URL, network: Network, signal: AbortSignal): Promise<unknown> {
  const route = openRoute(url, network);
  const request = route.request({
    method: 'GET',
    path: url.pathname + url.search,
    headers: { host: url.host, accept: 'application/json', 'user-agent': 'cairn' },
    timeout: issuerFetchMillisecondsMax,
  });
  const abort = () => request.destroy(signal.reason);
  signal.addEventListener('abort', abort);
  // An error after the response has begun also ends its body.
  request.on('error', () => {});
  try {
    const [response] = (await once(request.end(), 'response', { signal })) as [IncomingMessage];
    if (response.statusCode !== 200) throw new Error(`${url} responded with ${response.statusCode}`);
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    for await (const piece of response as AsyncIterable<Uint8Array>) {
      bytes += piece.length;
      if (bytes > accessLimits.issuerResponseBytesMax) throw new Error(`the response of ${url} is too long`);
      pieces.push(piece);
    }
    return JSON.parse(Buffer.concat(pieces).toString());
  } finally {
    signal.removeEventListener('abort', abort);
    route.close();
  }
}
