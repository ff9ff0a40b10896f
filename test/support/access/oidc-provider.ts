// A real OpenID provider on loopback, which signs tokens with the claims that a test asks for.

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exportJWK, generateKeyPair } from 'jose';
import Provider from 'oidc-provider';

export interface TestIssuer {
  readonly url: string;
  /** The requests for the discovery document so far. */
  readonly discoveriesCount: number;
  /** While set, requests get no response. */
  isSilent: boolean;
  token(audience: string, claims: Record<string, unknown>): Promise<string>;
  /** Replaces the signing key. */
  rotate(): Promise<void>;
  close(): void;
}

/** RSA keys are slow to generate, so the issuers take turns. No test needs more than these at a time. */
const keyPairs: ReturnType<typeof generateKeyPair>[] = Array(4);
let turn = 0;

function nextKeyPair(): ReturnType<typeof generateKeyPair> {
  const index = turn++ % keyPairs.length;
  keyPairs[index] ??= generateKeyPair('RS256', { extractable: true });
  return keyPairs[index];
}

export async function startIssuer(): Promise<TestIssuer> {
  let serve: ReturnType<Provider['callback']>;
  let extraClaims = {};
  const server = createServer((request, response) => {
    if (request.url?.includes('.well-known')) issuer.discoveriesCount++;
    if (!issuer.isSilent) void serve(request, response);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const issuer = {
    url,
    discoveriesCount: 0,
    isSilent: false,
    async token(resource: string, claims: Record<string, unknown>) {
      extraClaims = claims;
      const response = await fetch(`${url}/token`, {
        method: 'POST',
        headers: { authorization: `Basic ${btoa('job:secret')}` },
        body: new URLSearchParams({ grant_type: 'client_credentials', resource }),
      });
      return ((await response.json()) as { access_token: string }).access_token;
    },
    async rotate() {
      const { privateKey } = await nextKeyPair();
      serve = new Provider(url, {
        jwks: { keys: [await exportJWK(privateKey)] },
        clients: [
          { client_id: 'job', client_secret: 'secret', grant_types: ['client_credentials'], response_types: [] },
        ],
        features: {
          devInteractions: { enabled: false },
          clientCredentials: { enabled: true },
          resourceIndicators: {
            getResourceServerInfo: (_context, audience) => ({ audience, scope: '', accessTokenFormat: 'jwt' }),
          },
        },
        ttl: { ClientCredentials: 3600 },
        cookies: { keys: ['unused'] },
        extraTokenClaims: () => extraClaims,
      }).callback();
    },
    close() {
      server.close().closeAllConnections();
    },
  };
  await issuer.rotate();
  return issuer;
}
