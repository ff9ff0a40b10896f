// A whole server with accounts, over plain HTTP: which roles each route admits, and that refused bodies are not read.

import { request as http1Request } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { basic, password } from '../support/access/accounts.js';
import { ask, type HttpVersion, type TestRequest, type TestResponse } from '../support/protocols/http-client.js';
import { type Served, serve, WatchedStore } from '../support/servers/served.js';

let store: WatchedStore;
let served: Served;
/** Tokens of one account for each role, and one that may only write. */
const tokens: Record<string, string> = {};
const origin = 'https://app.example';

beforeAll(async () => {
  store = new WatchedStore();
  served = await serve(store, { corsOrigins: [origin] });
  const open = connect(served.url);
  await (await open.accounts()).addAccount({ name: 'root', roles: ['admin'], password });
  open.close();
  const client = connect(served.url, { user: 'root', password });
  const accounts = await client.accounts();
  for (const name of ['reader', 'writer', 'admin', 'node'] as const) {
    await accounts.addAccount({ name, roles: [name] });
    tokens[name] = (await accounts.createToken({ account: name })).token;
  }
  tokens.scoped = (await accounts.createToken({ account: 'writer', operations: ['write'] })).token;
  client.close();
});
afterAll(() => served.server.close());

const blob = Buffer.from('hello');
const hex = hashHex(digestBlob(blob).hash);
const outcomes = ['anonymous', 'reader', 'writer', 'admin', 'node', 'scoped'] as const;

describe.each<HttpVersion>(['h1', 'h2'])('over %s', (version) => {
  const as = (caller: string, path: string, asked: TestRequest = {}): Promise<TestResponse> => {
    const headers = caller === 'anonymous' ? {} : { authorization: `Bearer ${tokens[caller]}` };
    return ask(version, served.url + path, { ...asked, headers: { ...asked.headers, ...headers } });
  };

  it.each([
    { method: 'GET', path: '/healthz', want: [200, 200, 200, 200, 200, 200] },
    { method: 'GET', path: '/none', want: [404, 404, 404, 404, 404, 404] },
    { method: 'OPTIONS', path: '/blobs', want: [204, 204, 204, 204, 204, 204] },
    { method: 'GET', path: '/api/v1/openapi.json', want: [200, 200, 200, 200, 200, 200] },
    { method: 'GET', path: '/metrics', want: [401, 200, 200, 200, 200, 403] },
    { method: 'POST', path: '/blobs', body: blob, want: [401, 403, 201, 200, 200, 200] },
    { method: 'GET', path: `/blobs/${hex}`, want: [401, 200, 200, 200, 200, 403] },
    { method: 'HEAD', path: `/blobs/${hex}`, want: [401, 200, 200, 200, 200, 403] },
    { method: 'PUT', path: `/blobs/${hex}`, body: blob, want: [401, 403, 200, 200, 200, 200] },
    { method: 'DELETE', path: `/blobs/${hex}`, want: [401, 403, 204, 404, 404, 403] },
    { method: 'GET', path: '/api/v1/files', want: [401, 200, 200, 200, 200, 403] },
    { method: 'GET', path: '/api/v1/nodes', want: [401, 200, 200, 200, 200, 403] },
    { method: 'POST', path: '/api/v1/nodes/none/maintenance', want: [401, 403, 403, 404, 403, 403] },
  ])('$method $path', async ({ method, path, body, want }) => {
    const got: number[] = [];
    for (const caller of outcomes) got.push((await as(caller, path, { method, body })).status);
    expect(got).toEqual(want);
  });

  it("sends an authentication challenge in each protocol's error format", async () => {
    const plain = await as('anonymous', `/blobs/${hex}`);
    expect(plain.headers['www-authenticate']).toMatch(/^Basic .*Bearer /);
    expect(JSON.parse(plain.body.toString())).toMatchObject({ code: 'unauthenticated' });
    const api = await as('anonymous', '/api/v1/files');
    expect(JSON.parse(api.body.toString())).toMatchObject({ code: 5001, error: 'AUTHENTICATION_FAILED' });
    const denied = await as('reader', '/api/v1/uploads', { method: 'POST' });
    expect(JSON.parse(denied.body.toString())).toMatchObject({ code: 5002, error: 'PERMISSION_DENIED' });
  });

  it.each([
    { name: 'no credentials', headers: {}, want: /^Basic .*Bearer / },
    {
      name: 'a wrong password',
      headers: { authorization: `Basic ${btoa('ghost:wrong horse')}` },
      want: /^Basic .*Bearer /,
    },
    { name: 'a wrong token', headers: { authorization: 'Bearer wrong' }, want: /^Bearer realm="cairn"$/ },
    { name: 'X-Requested-With', headers: { 'x-requested-with': 'page' }, want: /^Bearer realm="cairn"$/ },
  ])('offers Basic only to callers without their own login: $name', async ({ headers, want }) => {
    const rpc = {
      method: 'POST',
      body: Buffer.from('{}'),
      headers: { ...headers, 'content-type': 'application/json' },
    };
    expect((await as('anonymous', `/blobs/${hex}`, { headers })).headers['www-authenticate']).toMatch(want);
    expect((await as('anonymous', '/cairn.v1.AccountService/GetUser', rpc)).headers['www-authenticate']).toMatch(want);
  });

  it('offers no Basic after a failed login, for which a browser would open its own dialog', async () => {
    const body = Buffer.from('{"username":"phantom","password":"wrong horse"}');
    const rpc = { method: 'POST', body, headers: { 'content-type': 'application/json' } };
    const { headers } = await as('anonymous', '/cairn.v1.AccountService/Login', rpc);
    expect(headers['www-authenticate']).toBe('Bearer realm="cairn"');
  });

  it('requires credentials on every route of the file API', async () => {
    const { paths } = JSON.parse((await as('anonymous', '/api/v1/openapi.json')).body.toString()) as {
      paths: Record<string, Record<string, unknown>>;
    };
    const open: string[] = [];
    for (const [path, methods] of Object.entries(paths)) {
      for (const method of Object.keys(methods).filter((name) => /^(get|put|post|patch|delete)$/.test(name))) {
        const { status } = await as('anonymous', path.replace(/\{\w+\}/g, 'x'), { method: method.toUpperCase() });
        if (status !== 401) open.push(`${method} ${path} ${status}`);
      }
    }
    // A link is its own credential, and its refusal is no challenge.
    expect(open.filter((line) => !/ \/links\/upload\/.* 40[03]$/.test(line))).toEqual(['get /api/v1/openapi.json 200']);
  });

  it('marks responses as private for shared caches', async () => {
    await as('writer', '/blobs', { method: 'POST', body: blob });
    for (const method of ['GET', 'HEAD']) {
      const { headers } = await as('reader', `/blobs/${hex}`, { method });
      expect(headers['cache-control']).toMatch(/^private, max-age=\d+, immutable$/);
    }
    await store.delete([digestBlob(blob).hash]);
  });

  it('ignores a method override header', async () => {
    const headers = { 'x-http-method-override': 'PATCH', 'tus-resumable': '1.0.0' };
    const discovery = await as('anonymous', '/api/v1/tus/x', { method: 'OPTIONS', headers });
    expect(discovery.status).toBe(204);
    const written = await as('reader', '/api/v1/tus/x', { method: 'HEAD', headers });
    expect(written.status).toBe(404);
  });

  it('accepts passwords, and challenges again after a wrong one', async () => {
    const get = (authorization: string) => ask(version, `${served.url}/metrics`, { headers: { authorization } });
    expect((await get(basic('root'))).status).toBe(200);
    expect((await get(basic('root', 'wrong horse'))).status).toBe(401);
    expect((await get(basic('none'))).status).toBe(401);
    expect((await get('Bearer none')).status).toBe(401);
  });

  it('sends no 100 Continue to a refused caller', async () => {
    const headers = { expect: '100-continue', 'content-length': '5' };
    for (const path of ['/blobs', '/api/v1/files', '/cairn.v1.BlobService/BatchWrite']) {
      const asked = { method: 'POST', headers: { ...headers, 'content-type': 'application/json' }, body: blob };
      const reply = await as('anonymous', path, asked);
      expect([path, reply.status, reply.continued]).toEqual([path, 401, false]);
    }
    expect(await as('writer', '/blobs', { method: 'POST', headers, body: blob })).toMatchObject({ continued: true });
    await store.delete([digestBlob(blob).hash]);
  });

  it('serves CORS preflights of allowed origins without credentials', async () => {
    const preflight = {
      origin,
      'access-control-request-method': 'PUT',
      'access-control-request-headers': 'authorization',
    };
    const allowed = await as('anonymous', `/blobs/${hex}`, { method: 'OPTIONS', headers: preflight });
    expect(allowed.status).toBe(204);
    expect(allowed.headers['access-control-allow-headers']).toMatch(/authorization/i);
    const refused = await as('anonymous', `/blobs/${hex}`, { headers: { origin } });
    expect([refused.status, refused.headers['access-control-allow-origin']]).toEqual([401, origin]);
  });

  it('prevents other origins from using a password that the browser has cached', async () => {
    const headers = { origin: 'https://evil.example', authorization: basic('root') };
    expect((await ask(version, `${served.url}/metrics`, { headers })).status).toBe(403);
  });
});

it('refuses a request before its body arrives, and stores nothing', async () => {
  const before = store.writesBegun;
  const status = await new Promise((resolve, reject) => {
    const headers = { 'content-length': '1000000' };
    const request = http1Request(`${served.url}/blobs`, { method: 'POST', headers, agent: false });
    request.on('error', reject);
    request.on('response', (response) => {
      request.destroy();
      resolve(response.statusCode);
    });
    request.flushHeaders();
  });
  expect(status).toBe(401);
  expect(store.writesBegun).toBe(before);
});
