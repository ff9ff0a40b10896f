import { once } from 'node:events';
import { request } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { normalizeAuthority, normalizeTarget } from '../../../src/api/common/authority.js';
import { startCairnServer } from '../../support/processes/cairn-process.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';
import { testDirectory } from '../../support/servers/tiers.js';

describe('the target of a request', () => {
  it.each([
    { url: '/x?y', want: { url: '/x?y', host: 'beside' } },
    { url: '//x', want: { url: '//x', host: 'beside' } },
    { url: '/http://in', want: { url: '/http://in', host: 'beside' } },
    { url: '*', want: { url: '*', host: 'beside' } },
    { url: 'ftp://in/x', want: { url: 'ftp://in/x', host: 'beside' } },
    { url: 'http://in:80/x?y', want: { url: '/x?y', host: 'in:80' } },
    { url: 'HTTPS://in/a/../%2e%2e/b', want: { url: '/a/../%2e%2e/b', host: 'in' } },
    { url: 'http://in', want: { url: '/', host: 'in' } },
    { url: 'http://in?y', want: { url: '/?y', host: 'in' } },
    { url: 'http:///x', want: { url: '/x', host: '' } },
  ])('$url', ({ url, want }) => {
    const asked = { url, headers: { host: 'beside' } };
    normalizeTarget(asked);
    expect({ url: asked.url, host: asked.headers.host }).toEqual(want);
  });
});

it.each([
  { sent: '10.0.0.1:9000,10.0.0.2:9000', want: '10.0.0.1:9000' },
  { sent: '10.0.0.1,10.0.0.2,10.0.0.3', want: '10.0.0.1' },
  { sent: '[::1]:9000,[fe80::2]:9000', want: '[::1]:9000' },
  // A page can have these host names, so they must reach the host check whole.
  { sent: 'localhost,evil.example', want: 'localhost,evil.example' },
  { sent: '127.0.0.1,127.0.0.1.evil.example', want: '127.0.0.1,127.0.0.1.evil.example' },
])('takes $want from the authority $sent', ({ sent, want }) => {
  const headers = { ':authority': sent, host: sent };
  normalizeAuthority({ headers });
  expect(headers).toEqual({ ':authority': want, host: want });
});

describe.each(['FindMissing', 'List'])('a gRPC call of %s', (method) => {
  it.for([
    { host: '127.0.0.1', authority: '127.0.0.1:1,127.0.0.1:2', want: { 'grpc-status': '0' } },
    { host: '127.0.0.1', authority: '10.0.0.1:1,127.0.0.1:2', want: { 'grpc-status': '7' } },
    { host: '0.0.0.0', authority: '10.0.0.1:1,10.0.0.2:2', want: { 'grpc-status': '0' } },
    {
      host: '0.0.0.0',
      authority: 'a:1,b:2',
      want: { 'grpc-status': '3', 'grpc-message': expect.stringMatching(/a.+b/) },
    },
  ])('to $authority gets a status from a server on $host', async ({ host, authority, want }, { onTestFinished }) => {
    const listen = [{ protocol: 'all' as const, host, port: 0 }];
    const { server, port } = await serve(new WatchedStore(), { listen, insecure: true });
    onTestFinished(() => server.close());
    const session = connectHttp2(`http://127.0.0.1:${port}`);
    onTestFinished(() => session.destroy());
    const path = `/cairn.v1.BlobService/${method}`;
    const headers = { ':method': 'POST', ':path': path, ':authority': authority, 'content-type': 'application/grpc' };
    const fields = {};
    const stream = session.request(headers);
    for (const event of ['response', 'trailers']) stream.on(event, (more) => Object.assign(fields, more));
    await once(stream.resume().end(Buffer.alloc(5)), 'close');
    expect(fields).toMatchObject({ ':status': 200, ...want });
  });
});

describe('a server that the client takes for a proxy', () => {
  let served: Served;
  beforeAll(async () => {
    served = await serve(new WatchedStore());
  });
  afterAll(() => served.server.close());

  const status = (path: string, host: string) =>
    new Promise((resolve, reject) => {
      const asked = request(served.url, { path, headers: { host }, agent: false }, (response) => {
        response.resume();
        resolve(response.statusCode);
      });
      asked.on('error', reject).end();
    });

  it('serves the request itself, and checks the host in the URL', async () => {
    const own = `127.0.0.1:${served.port}`;
    expect(await status(`http://${own}/healthz`, own)).toBe(200);
    expect(await status(`http://${own}/healthz`, 'evil.example')).toBe(200);
    expect(await status('http://evil.example/healthz', own)).toBe(403);
    expect(await status('http://127.0.0.1@evil.example/healthz', own)).toBe(403);
  });

  it('refuses a request with two Hosts', async () => {
    const socket = connect(served.port, '127.0.0.1');
    socket.end(`GET /healthz HTTP/1.1\r\nhost: localhost\r\nhost: evil.example\r\nconnection: close\r\n\r\n`);
    expect(await text(socket)).toMatch(/^HTTP\/1\.1 400 /);
  });
});

it('a worker refuses two Hosts in a request that it would forward', async ({ onTestFinished }) => {
  const server = await startCairnServer(['--data', await testDirectory(), '--workers', '1']);
  onTestFinished(async () => void (await server.stop()));
  const socket = connect(Number(new URL(server.url).port), '127.0.0.1');
  socket.write('GET /healthz HTTP/1.1\r\nhost: localhost\r\nhost: localhost\r\nconnection: close\r\n\r\n');
  expect(await text(socket)).toMatch(/^HTTP\/1\.1 400 /);
});
