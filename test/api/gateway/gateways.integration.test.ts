// The HTTP gateways at the protocol level. `test/clients/build-tools` runs the tools themselves.

import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect as connectHttp2 } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json as readJson } from 'node:stream/consumers';
import { create, toBinary } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { gatewayNames } from '../../../src/api/gateway/gateway-deps.js';
import { connect } from '../../../src/client/client.js';
import { ActionResultSchema } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { password } from '../../support/access/accounts.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { type Served, serve } from '../../support/servers/served.js';

const data = suiteDirectory('gateways');
let served: Served;
beforeAll(async () => {
  served = await serve(undefined, { data, gateways: gatewayNames });
});
afterAll(() => served.server.close());

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');

async function ask(method: string, path: string, body?: string | Buffer, headers: Record<string, string> = {}) {
  const response = await fetch(served.url + path, { method, headers, ...(body !== undefined && { body }) });
  return { status: response.status, headers: response.headers, text: await response.text() };
}
const statusOf = async (...request: Parameters<typeof ask>) => (await ask(...request)).status;

describe('http', () => {
  it('keeps the last value of a key, per namespace', async () => {
    expect(await statusOf('GET', '/cache/one/ac/k')).toBe(404);
    expect(await statusOf('PUT', '/cache/one/ac/k', 'first')).toBe(200);
    expect(await statusOf('PUT', '/cache/one/ac/k', 'second')).toBe(200);
    const found = await ask('GET', '/cache/one/ac/k');
    expect([found.status, found.text, found.headers.get('cache-control')]).toEqual([200, 'second', 'no-cache']);
    expect(await statusOf('HEAD', '/cache/one/ac/k')).toBe(200);
    expect(await statusOf('GET', '/cache/two/ac/k')).toBe(404);
    expect(await statusOf('DELETE', '/cache/one/ac/k')).toBe(204);
    expect(await statusOf('GET', '/cache/one/ac/k')).toBe(404);
  });

  it('collects values that no key references, unless a client has stored the same bytes', async () => {
    const values = ['replaced', 'stored by itself, too', 'shared', 'deleted'];
    const client = connect(served.url);
    for (const value of values) await ask('PUT', '/cache/collected/key', value);
    await ask('DELETE', '/cache/collected/key');
    await client.put(values[1]!);
    await ask('PUT', '/cache/collected/other', values[2]);
    for await (const _ of (await client.retention()).collect());
    const stats = await client.stat(values.map((value) => digestBlob(Buffer.from(value)).hash));
    expect(stats.map((stat) => stat !== undefined)).toEqual([false, true, true, false]);
    client.close();
  });

  it('accepts a blob only under its own hash', async () => {
    const path = `/cache/one/cas/${sha256('hello')}`;
    expect(await statusOf('PUT', path, 'hallo')).toBe(400);
    expect(await statusOf('GET', path)).toBe(404);
    expect(await statusOf('PUT', path, 'hello')).toBe(200);
    expect(await statusOf('PUT', path, 'hello')).toBe(200);
    expect((await ask('GET', path)).text).toBe('hello');
    expect(await statusOf('PUT', `/cache/one/cas/${sha256('')}`, '')).toBe(200);
    expect(await ask('GET', `/cache/one/cas/${sha256('')}`)).toMatchObject({ status: 200, text: '' });
  });

  it('serves a value that refers to other blobs only while they exist', async () => {
    const digest = { hash: sha256('an output'), sizeBytes: 9n };
    const result = toBinary(ActionResultSchema, create(ActionResultSchema, { outputFiles: [{ path: 'o', digest }] }));
    for (const [naming, value, named, content] of [
      [`ac/${sha256('an action')}`, Buffer.from(result), `cas/${digest.hash}`, 'an output'],
      [`${'0a'.repeat(16)}.narinfo`, 'StorePath: /nix/store/a\nURL: nar/b.nar.xz\n', 'nar/b.nar.xz', 'an archive'],
    ] as const) {
      expect(await statusOf('PUT', `/cache/naming/${naming}`, value)).toBe(200);
      expect(await statusOf('GET', `/cache/naming/${naming}`)).toBe(404);
      expect(await statusOf('HEAD', `/cache/naming/${naming}`)).toBe(404);
      expect(await statusOf('PUT', `/cache/naming/${named}`, content)).toBe(200);
      expect(await statusOf('GET', `/cache/naming/${naming}`)).toBe(200);
    }
    // As ccache does.
    const path = `/cache/naming/ac/${sha256('another')}`;
    expect(await statusOf('PUT', path, 'no result of an action')).toBe(200);
    expect((await ask('GET', path)).text).toBe('no result of an action');
  });

  it('reports a full cache as 413', async () => {
    const other = await mkdtemp(join(tmpdir(), 'cairn-gateways-'));
    const cache = { bytesMax: 2 ** 20, keepSeconds: 600 };
    const { server, url } = await serve(undefined, { data: other, cache, gateways: ['http', 'turbo'] });
    const headers = { 'content-type': 'application/vnd.gradle.build-cache-artifact.v2', authorization: 'Basic eDp5' };
    const put = async (path: string) =>
      (await fetch(url + path, { method: 'PUT', headers, body: randomBytes(600_000) })).status;
    expect([await put('/cache/nix/nar/a'), await put('/cache/gradle/b')]).toEqual([200, 413]);
    // Turborepo would retry after any other status.
    expect(await put('/v8/artifacts/c')).toBe(413);
    expect((await fetch(`${url}/cache/gradle/b`, { headers })).status).toBe(404);
    await server.close();
    await rm(other, { recursive: true });
  });

  it.each([
    ['/cache/0123456789abcdef', '/cache/gradle/'],
    ['/v2/user', 'TURBO_TEAM'],
    ['/v2/teams?limit=100', 'TURBO_TEAM'],
    ['/build.bazel.remote.asset.v1.Fetch/FetchBlob', '--experimental_remote_downloader_local_fallback'],
  ])('names the setting that a request for %s lacks', async (path, setting) => {
    expect(await ask('GET', path)).toMatchObject({ status: 404, text: expect.stringContaining(setting) });
  });

  it('refuses keys that are empty or too long', async () => {
    expect(await statusOf('PUT', '/cache/one/', 'x')).toBe(400);
    expect(await statusOf('PUT', `/cache/one/${'k'.repeat(3000)}`, 'x')).toBe(400);
  });
});

describe('turbo', () => {
  const headers = { 'x-artifact-duration': '120', 'x-artifact-tag': 'c2lnbmVk', 'x-artifact-sha': 'a1' };

  it('returns an artifact with its headers, only to its team', async () => {
    expect(await ask('GET', '/v8/artifacts/status?slug=a')).toMatchObject({ text: '{"status":"enabled"}\n' });
    expect(await statusOf('GET', '/v8/artifacts/0123?slug=a')).toBe(404);
    expect(await statusOf('PUT', '/v8/artifacts/0123?slug=a', 'made', headers)).toBe(200);
    const found = await ask('GET', '/v8/artifacts/0123?slug=a');
    expect(found.text).toBe('made');
    for (const [name, value] of Object.entries(headers)) expect(found.headers.get(name)).toBe(value);
    expect(await statusOf('GET', '/v8/artifacts/0123?slug=b')).toBe(404);
    expect(await statusOf('POST', '/v8/artifacts/events?slug=a', '[]')).toBe(200);
    const json = { 'content-type': 'application/json' };
    const { text } = await ask('POST', '/v8/artifacts?slug=a', '{"hashes":["0123","4567"]}', json);
    expect(JSON.parse(text)).toEqual({
      '0123': { size: 4, taskDurationMs: 120, tag: 'c2lnbmVk', sha: 'a1' },
      '4567': null,
    });
  });

  it('formats errors as the client expects', async () => {
    const { text } = await ask('GET', '/v8/artifacts/none?slug=a');
    const error = { code: 'not_found', message: expect.any(String) };
    expect(JSON.parse(text)).toEqual({ ...error, error });
  });
});

describe('nx', () => {
  it.each(['', '/nx/web'])('responds only with 200, 404 and 409 below %j', async (prefix) => {
    const path = `${prefix}/v1/cache/4492263926673525962`;
    expect(await statusOf('GET', path)).toBe(404);
    expect(await statusOf('PUT', path, `made for ${prefix}`)).toBe(200);
    expect(await statusOf('PUT', path, 'again')).toBe(409);
    expect(await ask('GET', path)).toMatchObject({ status: 200, text: `made for ${prefix}` });
  });
});

describe('lfs', () => {
  const type = { 'content-type': 'application/vnd.git-lfs+json' };
  const batch = async (operation: string, oid: string, size: number) => {
    const body = JSON.stringify({ operation, transfers: ['basic'], objects: [{ oid, size }] });
    const { text } = await ask('POST', '/lfs/team/project/objects/batch', body, {
      ...type,
      authorization: 'Basic eDp5',
    });
    return JSON.parse(text).objects[0];
  };

  it('returns transfer URLs, and stores and serves an object', async () => {
    const oid = sha256('a large file');
    expect((await batch('download', oid, 12)).error).toMatchObject({ code: 404 });
    const { upload } = (await batch('upload', oid, 12)).actions;
    expect(upload).toEqual({
      href: `${served.url}/lfs/team/project/objects/${oid}`,
      header: { authorization: 'Basic eDp5' },
    });
    const path = new URL(upload.href).pathname;
    expect(await statusOf('PUT', path, 'another file')).toBe(400);
    expect(await statusOf('PUT', path, 'a large file')).toBe(200);
    expect((await batch('upload', oid, 12)).actions).toBeUndefined();
    const { download } = (await batch('download', oid, 12)).actions;
    const rest = await ask('GET', new URL(download.href).pathname, undefined, { range: 'bytes=8-' });
    expect([rest.status, rest.text]).toEqual([206, 'file']);
    expect(JSON.parse((await ask('POST', '/lfs/team/project/locks/verify', '{}', type)).text).ours).toEqual([]);
  });

  it('returns its own URL to clients that send no Host', async () => {
    const other = await mkdtemp(join(tmpdir(), 'cairn-gateways-'));
    const { server, url } = await serve(undefined, { data: other, gateways: ['lfs'], http2: 'node' });
    const session = connectHttp2(url);
    const request = session.request({ ':method': 'POST', ':path': '/lfs/a/objects/batch', ...type });
    const oid = sha256('new');
    request.end(JSON.stringify({ operation: 'upload', objects: [{ oid, size: 3 }] }));
    expect(await readJson(request)).toMatchObject({
      objects: [{ actions: { upload: { href: `${url}/lfs/a/objects/${oid}` } } }],
    });
    session.close();
    await server.close();
    await rm(other, { recursive: true });
  });
});

it('counts hits and misses by namespace', async () => {
  await ask('PUT', '/cache/counted/k', 'x');
  for (const key of ['k', 'k', 'none']) await ask('GET', `/cache/counted/${key}`);
  await ask('GET', `/v8/artifacts/none?slug=${'long'.repeat(100)}`);
  const { text } = await ask('GET', '/metrics');
  expect(text).toContain('cairn_key_lookups_total{namespace="others",outcome="miss"} 1');
  expect(text).toContain('cairn_key_lookups_total{namespace="http/counted",outcome="hit"} 2');
  expect(text).toContain('cairn_key_lookups_total{namespace="http/counted",outcome="miss"} 1');
});

it('stores keys and their blobs in a bucket', async () => {
  const other = await mkdtemp(join(tmpdir(), 'cairn-gateways-'));
  const objects = new Map<string, Uint8Array>();
  const start = () => {
    const bucket = { url: 's3://bucket/folder', cacheBytesMax: 2 ** 20, objects: new MemoryObjectStore(objects) };
    return serve(undefined, { data: other, bucket, gateways: ['http'] });
  };
  const paths = ['/cache/a/k', `/cache/a/cas/${sha256('by its hash')}`];
  const first = await start();
  await fetch(first.url + paths[0], { method: 'PUT', body: 'by its key' });
  await fetch(first.url + paths[1], { method: 'PUT', body: 'by its hash' });
  await first.server.close();
  // The local disk is not needed.
  await rm(join(other, 'bucket'), { recursive: true });
  const second = await start();
  const found = await Promise.all(paths.map(async (path) => (await fetch(second.url + path)).text()));
  expect(found).toEqual(['by its key', 'by its hash']);
  const client = connect(second.url);
  const [named, hashed] = found.map((value) => digestBlob(Buffer.from(value)).hash);
  await expect(client.delete([named!])).rejects.toMatchObject({ code: 'failed_precondition' });
  expect(await client.delete([hashed!])).toEqual([true]);
  const backedUp: Uint8Array[] = [];
  for await (const { value } of (await client.retention()).notes()) backedUp.push(value);
  expect(backedUp).toHaveLength(2);
  client.close();
  await second.server.close();
  await rm(other, { recursive: true });
});

it('has no gateway routes unless they are enabled', async () => {
  const other = await mkdtemp(join(tmpdir(), 'cairn-gateways-'));
  const plain = await serve(undefined, { data: other });
  const paths = ['/cache/a/b', '/v8/artifacts/status', '/v1/cache/1', '/lfs/a/objects/b'];
  const statuses = await Promise.all(paths.map(async (path) => (await fetch(plain.url + path)).status));
  expect(statuses).toEqual([404, 404, 404, 404]);
  await plain.server.close();
  await rm(other, { recursive: true });
});

// Must be last: from here on the server requires credentials.
it('lets CI write, and developers read', async () => {
  const open = connect(served.url);
  await (await open.accounts()).addAccount({ name: 'root', roles: ['admin'], password });
  open.close();
  const client = connect(served.url, { user: 'root', password });
  const accounts = await client.accounts();
  const headersOf = async (role: 'reader' | 'writer') => {
    await accounts.addAccount({ name: role, roles: [role] });
    return { authorization: `Bearer ${(await accounts.createToken({ account: role })).token}` };
  };
  const [ci, developer] = [await headersOf('writer'), await headersOf('reader')];
  client.close();
  for (const path of [
    '/cache/a/built',
    '/v8/artifacts/built?slug=a',
    '/v1/cache/11',
    `/lfs/a/objects/${sha256('x')}`,
  ]) {
    expect(await statusOf('PUT', path, 'x')).toBe(401);
    expect(await statusOf('PUT', path, 'x', developer)).toBe(403);
    expect(await statusOf('PUT', path, 'x', ci)).toBe(200);
    expect(await statusOf('GET', path, undefined, developer)).toBe(200);
  }
  const refused = await ask('PUT', '/v8/artifacts/built?slug=a', 'x', developer);
  expect(JSON.parse(refused.text).error.code).toBe('permission_denied');
  const preflight = await ask('OPTIONS', '/v8/artifacts/built?slug=a');
  expect(preflight.headers.get('access-control-allow-headers')).toContain('Authorization');
  expect(preflight.headers.get('access-control-allow-origin')).toBeNull();
  const unknown = await ask('GET', '/v1/cache/11', undefined, { authorization: 'Bearer wrong' });
  expect([unknown.status, unknown.headers.get('content-type')]).toEqual([401, 'text/plain']);
});
