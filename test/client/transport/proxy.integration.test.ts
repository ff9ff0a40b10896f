// The proxy variables. The proxies here pass every request to a server on loopback, whatever host the client names.

import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { type CairnError, connect } from '../../../src/client/client.js';
import { addressOf } from '../../../src/client/transport/address.js';
import { withProxy } from '../../../src/client/transport/proxy.js';
import { useAuthority } from '../../support/network/certificates.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { type Served, serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const authority = useAuthority();
let served: Served;
let proxy: Server;
let proxyHost: string;
let seen: Set<string>;

function pass(incoming: IncomingMessage, response: ServerResponse): void {
  const { pathname, search } = new URL(incoming.url!, served.url);
  const headers = { ...incoming.headers, host: new URL(served.url).host };
  const onward = request(served.url + pathname + search, { method: incoming.method, headers }, (upstream) =>
    upstream.pipe(response.writeHead(upstream.statusCode!, upstream.headers)),
  );
  onward.on('error', () => response.destroy());
  incoming.pipe(onward);
}

function useProxy(login: string): void {
  for (const name of ['http_proxy', 'https_proxy']) vi.stubEnv(name, `http://${login}@${proxyHost}`);
}

beforeEach(async () => {
  served = await serve(new MemoryStore());
  seen = new Set();
  const admits = ({ headers }: IncomingMessage) => headers['proxy-authorization'] === `Basic ${btoa('me:secret')}`;
  const tls = createTlsServer(authority.serverOptions, pass);
  proxy = createServer((incoming, response) => {
    seen.add(new URL(incoming.url!).host).add(incoming.headers.host!);
    if (admits(incoming)) pass(incoming, response);
    else response.writeHead(407).end();
  }).on('connect', (incoming: IncomingMessage, socket: Socket) => {
    seen.add(incoming.url!);
    socket.on('error', () => {});
    if (!admits(incoming)) return void socket.end('HTTP/1.1 407 No\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    tls.emit('connection', socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  proxyHost = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  vi.stubEnv('NODE_USE_ENV_PROXY', '1').stubEnv('no_proxy', 'direct.test');
  useProxy('me:secret');
});

afterEach(async () => {
  vi.unstubAllEnvs();
  proxy.close();
  await served.server.close();
});

function open(url: string) {
  const client = connect(url, { ca: authority.trusted, retryCount: 0, connectTimeoutMilliseconds: 240_000 });
  onTestFinished(() => client.close());
  return client;
}

async function expectTransfers(url: string): Promise<void> {
  const client = open(url);
  const content = seededRandom(1).bytes(9_000_000);
  expect(Buffer.compare(await client.bytes((await client.put(content)).digest), content)).toBe(0);
  const files = await client.files();
  await files.upload('name', content.subarray(1));
  expect(Buffer.compare(await files.download('name'), content.subarray(1))).toBe(0);
}

it('chooses a proxy only with NODE_USE_ENV_PROXY, and never for loopback or a host in NO_PROXY', () => {
  const proxyOf = (host: string) => withProxy(addressOf(host)).proxy?.host;
  expect(proxyOf('store.test')).toBe(proxyHost);
  expect(['a.direct.test', '127.1.2.3', '[::1]', 'a.localhost'].filter(proxyOf)).toEqual([]);
  vi.stubEnv('NODE_USE_ENV_PROXY', undefined);
  expect(proxyOf('store.test')).toBeUndefined();
});

it('reaches loopback directly', async () => {
  await expectTransfers(served.url);
  expect([...seen]).toEqual([]);
});

it.each(['http', 'https'])('transfers blobs and files over %s', async (scheme) => {
  await expectTransfers(`${scheme}://store.test:9000`);
  expect([...seen]).toEqual(['store.test:9000']);
});

it.each(['http', 'https'])('names a proxy that refuses or is down, without its password, over %s', async (scheme) => {
  useProxy('you:secret');
  for (const says of ['407', 'ECONNREFUSED']) {
    const client = open(`${scheme}://store.test:9000`);
    for (const call of [() => client.put('lost'), async () => (await client.files()).find('name')]) {
      const { message } = (await call().catch((error: unknown) => error)) as CairnError;
      expect(
        [`proxy ${proxyHost}`, says, 'secret'].map((text) => message.includes(text)),
        message,
      ).toEqual([true, true, false]);
    }
    proxy.close().closeAllConnections();
  }
});

it('is used by the command', async () => {
  const env = { NODE_USE_ENV_PROXY: '1', http_proxy: process.env.http_proxy!, no_proxy: 'direct.test' };
  const { stdout } = await runCairn(['put', '-', '--server', 'http://store.test:9000'], {
    input: 'hello',
    env,
    ownProcess: true,
  });
  expect([stdout, ...seen]).toEqual([expect.stringContaining('blake3:'), 'store.test:9000']);
});
