// The proxies here connect every tunnel to a server on loopback, whatever host the client names.

import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import { createSecureContext } from 'node:tls';
import { inspect } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { fetchKeys } from '../../../src/api/auth/oidc/fetch-keys.js';
import { Issuers } from '../../../src/api/auth/oidc/issuers.js';
import { openRoute } from '../../../src/base/node/route.js';
import { FailedAttempt } from '../../../src/lib/object-store/s3/attempts.js';
import { exchange } from '../../../src/lib/object-store/s3/exchange.js';
import { readNetwork } from '../../../src/lib/object-store/s3/network.js';
import { signingKey } from '../../support/access/signing-key.js';
import { useAuthority } from '../../support/network/certificates.js';
import { type Script, startScriptedServer } from '../../support/servers/scripted-server.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const authority = useAuthority();
const login = `Basic ${btoa('me:very@secret')}`;

async function startStore(script: Script = () => ({})) {
  const store = await startScriptedServer(script, authority.serverOptions);
  onTestFinished(store.close);
  return store;
}

/** Never responds to CONNECT if there is no `target`. */
async function startProxy(target: string | undefined, scheme = 'http') {
  const seen: string[] = [];
  const server = scheme === 'http' ? createServer() : createTlsServer(authority.serverOptions);
  server.on('request', ({ url, headers }, response) => {
    seen.push(url!);
    response.writeHead(headers['proxy-authorization'] === login ? 200 : 407).end();
  });
  server.on('connect', ({ url, headers }: IncomingMessage, socket: Socket) => {
    seen.push(url!);
    socket.on('error', () => {}).on('end', () => socket.destroy());
    if (target === undefined) return void socket.resume();
    if (headers['proxy-authorization'] !== login) return void socket.end('HTTP/1.1 407 No\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, connect(Number(new URL(target).port), '127.0.0.1'), socket, () => {});
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { seen, url: `${scheme}://me:very%40secret@127.0.0.1:${(server.address() as AddressInfo).port}` };
}

/** Returns a function that sends a request, and resolves with its status or its error. */
async function open(url: string, given: Readonly<Record<string, string | undefined>> = {}) {
  const settings = { variables: { AWS_CA_BUNDLE: '/ca', ...given }, profile: {}, services: {} };
  const origin = new URL(url);
  const route = openRoute(origin, await readNetwork(settings, { readTextFile: async () => String(authority.trusted) }));
  onTestFinished(route.close);
  const request = {
    route,
    method: 'GET',
    path: '/a?b',
    headers: { host: origin.host },
    body: [],
    responseBytesMax: 100,
  };
  return (idleTimeoutMilliseconds = 240_000) =>
    exchange({ ...request, idleTimeoutMilliseconds, signal: new AbortController().signal }).then(
      ({ status }) => status,
      (error) => error,
    );
}

it('trusts a private CA only with its bundle', async () => {
  const { url } = await startStore();
  expect(await (await open(url))()).toBe(200);
  expect(await (await open(url, { AWS_CA_BUNDLE: undefined }))()).toBeInstanceOf(FailedAttempt);
});

it.each(['http', 'https'])('tunnels HTTPS through an %s proxy, and verifies the name of the store', async (scheme) => {
  const store = await startStore();
  const proxy = await startProxy(store.url, scheme);
  const get = await open('https://store.test', { HTTPS_PROXY: proxy.url });
  expect([await get(), await get()]).toEqual([200, 200]);
  expect(proxy.seen).toEqual(['store.test:443']);
  expect(store.requests[0]!.headers).not.toHaveProperty('proxy-authorization');
  const other = await open('https://other.test', { HTTPS_PROXY: proxy.url });
  expect(await other()).toMatchObject({ cause: { code: 'ERR_TLS_CERT_ALTNAME_INVALID' } });
});

it('has the proxy forward plain HTTP', async () => {
  const proxy = await startProxy(undefined);
  expect(await (await open('http://store.test:9000', { HTTP_PROXY: proxy.url }))()).toBe(200);
  expect(proxy.seen).toEqual(['http://store.test:9000/a?b']);
});

it('reports a refused tunnel without the password', async () => {
  const proxy = await startProxy((await startStore()).url);
  const error = await (await open('https://store.test', { HTTPS_PROXY: proxy.url.replace('me:', 'you:') }))();
  expect(error.message).toContain('407');
  expect(inspect(error)).not.toContain('secret');
});

it('times out if the proxy, or the store behind it, is silent', async () => {
  for (const target of [undefined, (await startStore(() => 'silence')).url]) {
    const get = await open('https://store.test', { HTTPS_PROXY: (await startProxy(target)).url });
    expect(await get(500)).toBeInstanceOf(FailedAttempt);
  }
});

it('fetches the keys of an OIDC issuer through HTTPS_PROXY', async () => {
  const issuer = await startStore(() => ({ body: '{"keys":[]}' }));
  const proxy = await startProxy(issuer.url);
  const jwks = 'https://store.test/keys';
  const network = { proxyFor: () => new URL(proxy.url), secureContext: createSecureContext({ ca: authority.trusted }) };
  expect(await fetchKeys('test', jwks, network)).toEqual({ keys: [] });
  // A server reads the variable, and does not trust the test's CA.
  vi.stubEnv('https_proxy', proxy.url).stubEnv('no_proxy', 'other.test');
  onTestFinished(() => void vi.unstubAllEnvs());
  const settings = [{ url: 'test', audience: 'cairn', tokenSeconds: 60, rules: [], jwks }];
  const issuers = new Issuers({ settings, clock: new ManualClock(), logger: { warn() {}, error() {} } });
  await expect(issuers.authenticate(await signingKey().sign({}))).rejects.toMatchObject({ code: 'unavailable' });
  expect(proxy.seen).toEqual(['store.test:443', 'store.test:443']);
});
