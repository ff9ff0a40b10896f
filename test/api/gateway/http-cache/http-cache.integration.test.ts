// The `http` gateway's verified blobs, encodings and WebDAV methods.

import { createHash, randomBytes } from 'node:crypto';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import { create, toBinary } from '@bufbuild/protobuf';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { ActionResultSchema } from '../../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { hashBytes } from '../../../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf } from '../../../../src/names/cache-key/cache-key.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { type Served, serve } from '../../../support/servers/served.js';
import { openStoreIn } from '../../../support/stores/local-store.js';

const sha256 = (bytes: Buffer) => createHash('sha256').update(bytes).digest('hex');
const blake3 = (bytes: Buffer) => hashHex(hashBytes(bytes));
const anyHash = () => randomBytes(32).toString('hex');

/** Stored as the values of keys: as 0.2.0 did below a prefix of several segments, and 0.4.0 directly below `/cache`. */
const earlier = { content: randomBytes(100), wrongHash: anyHash(), action: anyHash() };

const data = suiteDirectory('http-cache');
let served: Served;
beforeAll(async () => {
  const store = await openStoreIn(data);
  const { digest: blob } = await store.write(earlier.content);
  const point = (namespace: string, key: string, to = blob) => {
    const bytes = encodeCacheKey({ namespace, key, blob: to, details: {}, writtenAt: 1 });
    return store.keyRecords.write([{ key: recordKeyOf({ namespace, key }), bytes }]);
  };
  for (const hash of [sha256(earlier.content), earlier.wrongHash]) {
    await point('http/team', `old/cas/${hash}`);
    await point('http/cas', hash);
  }
  await point('http/ac', earlier.action, (await store.write(resultWith(sha256(earlier.content), 100))).digest);
  await store.close();
  served = await serve(undefined, { data, gateways: ['http'] });
  // The migration runs in the background.
  await vi.waitUntil(async () => (await statusOf('HEAD', `/cache/cas/${sha256(earlier.content)}`)) === 200, 10_000);
});
afterAll(() => served.server.close());

async function send(method: string, path: string, body?: Buffer, headers: Record<string, string> = {}) {
  const response = await fetch(served.url + path, { method, headers, ...(body && { body }) });
  const bytes = Buffer.from(await response.arrayBuffer());
  return { status: response.status, headers: response.headers, bytes, text: bytes.toString() };
}
const statusOf = async (...request: Parameters<typeof send>) => (await send(...request)).status;

function resultWith(hash: string, size: number): Buffer {
  const outputFiles = [{ path: 'o', digest: { hash, sizeBytes: BigInt(size) } }];
  return Buffer.from(toBinary(ActionResultSchema, create(ActionResultSchema, { outputFiles })));
}

describe.each([
  { base: '/cache', hashOf: sha256, hashName: 'SHA-256' },
  { base: '/cache', hashOf: blake3, hashName: 'BLAKE3' },
  { base: '/cache/team', hashOf: sha256, hashName: 'SHA-256' },
  { base: '/cache/team', hashOf: blake3, hashName: 'BLAKE3' },
  { base: '/cache/team/project/main', hashOf: sha256, hashName: 'SHA-256' },
  { base: '/cache/team/project/main', hashOf: blake3, hashName: 'BLAKE3' },
])('$hashName below $base', ({ base, hashOf }) => {
  it.each([100, storeLimits.packedBlobBytesMax + 1])('stores a blob of %i bytes only under its hash', async (size) => {
    const [content, other] = [randomBytes(size), randomBytes(size)];
    const path = `${base}/cas/${hashOf(content)}`;
    const refused = await send('PUT', path, other);
    expect(refused.status).toBe(400);
    expect(refused.text).toContain(`sha256:${sha256(other)} and blake3:${blake3(other)}`);
    expect(await statusOf('GET', `/blobs/${blake3(other)}`)).toBe(404);
    const missing = await send('GET', path);
    expect([missing.status, missing.text.includes('blake3:')]).toEqual([404, false]);
    expect(await statusOf('PUT', path, content)).toBe(200);
    expect(await statusOf('HEAD', path)).toBe(200);
    expect((await send('GET', path)).bytes.equals(content)).toBe(true);
  });

  it('serves a result only while its outputs exist', async () => {
    const [content, action] = [randomBytes(100), `${base}/ac/${anyHash()}`];
    expect(await statusOf('PUT', action, resultWith(hashOf(content), 100))).toBe(200);
    expect(await statusOf('GET', action)).toBe(404);
    await send('PUT', `${base}/cas/${hashOf(content)}`, content);
    expect(await statusOf('GET', action)).toBe(200);
  });
});

it('serves a blob that 0.2.0 stored unchecked only if it has its hash', async () => {
  const found = await send('GET', `/cache/team/old/cas/${sha256(earlier.content)}`);
  expect(found.bytes.equals(earlier.content)).toBe(true);
  expect(await statusOf('GET', `/cache/team/old/cas/${earlier.wrongHash}`)).toBe(404);
  expect(await statusOf('DELETE', `/cache/team/old/cas/${earlier.wrongHash}`)).toBe(204);
});

it('serves what 0.4.0 stored directly below /cache, unless a blob does not have its hash', async () => {
  await expect.poll(() => statusOf('GET', `/cache/ac/${earlier.action}`)).toBe(200);
  expect((await send('GET', `/cache/cas/${sha256(earlier.content)}`)).bytes.equals(earlier.content)).toBe(true);
  expect(await statusOf('GET', `/cache/cas/${earlier.wrongHash}`)).toBe(404);
});

it.each<[name: string, resultOf: (hash: string) => object]>([
  [
    "moon's files",
    (hash) => ({ files: [{ digest: { hash, size: 100 } }], stderr_digest: { hash: sha256(Buffer.of()), size: 0 } }),
  ],
  ["moon's log", (hash) => ({ files: [], stdout_digest: { hash, size: 100 }, stderr_digest: null })],
  ['field names', (hash) => ({ output_files: [{ digest: { hash, size_bytes: 100 } }] })],
  ['camel case', (hash) => ({ outputFiles: [{ digest: { hash, sizeBytes: '100' } }] })],
])('serves a result in JSON only while its outputs exist: %s', async (_, resultOf) => {
  const [content, action] = [randomBytes(100), `/cache/moon/ac/${anyHash()}`];
  const result = JSON.stringify(resultOf(sha256(content)));
  expect(await statusOf('PUT', action, Buffer.from(result))).toBe(200);
  expect(await statusOf('GET', action)).toBe(404);
  await send('PUT', `/cache/moon/cas/${sha256(content)}`, content);
  expect((await send('GET', action)).text).toBe(result);
});

it.each(['{', '{"files": 1}', '{"files": [null, {"digest": {"hash": "x", "size": 1}}, {"digest": {"size": 1e99}}]}'])(
  'serves %s, which is no result, like any value',
  async (value) => {
    const action = `/cache/moon/ac/${anyHash()}`;
    await send('PUT', action, Buffer.from(value));
    expect((await send('GET', action)).text).toBe(value);
  },
);

it('serves a result whose outputs bazel-remote stored in its own format, while they exist', async () => {
  const [output, action] = [anyHash(), `/cache/front/a/ac/${anyHash()}`];
  await send('PUT', action, resultWith(output, 100));
  await send('PUT', `/cache/front/b/cas.v2/${output}`, Buffer.from('in another folder'));
  expect(await statusOf('GET', action)).toBe(404);
  await send('PUT', `/cache/front/a/cas.v2/${output}`, Buffer.from('compressed'));
  expect(await statusOf('GET', action)).toBe(200);
  await send('DELETE', `/cache/front/a/cas.v2/${output}`);
  expect(await statusOf('GET', action)).toBe(404);
});

it.each([80, 65_536, 200_000])('decodes a gzip upload of %i bytes, and refuses unknown encodings', async (size) => {
  const content = Buffer.from(randomBytes(size / 2).toString('hex'));
  for (const path of [`/cache/encoded/${size}`, `/cache/encoded/cas/${sha256(content)}`]) {
    const refused = await send('PUT', path, brotliCompressSync(content), { 'content-encoding': 'br' });
    expect([refused.status, refused.headers.get('accept-encoding')]).toEqual([415, 'gzip, zstd']);
    expect(await statusOf('PUT', path, content, { 'content-encoding': 'gzip' })).toBe(400);
    expect(await statusOf('GET', path)).toBe(404);
    expect(await statusOf('PUT', path, gzipSync(content), { 'content-encoding': 'gzip' })).toBe(200);
    expect((await send('GET', path)).text).toBe(content.toString());
  }
});

describe('WebDAV', () => {
  const properties = (path: string, depth = '0') => send('PROPFIND', path, undefined, { depth });

  it('has every folder, and lists none', async () => {
    expect(await statusOf('MKCOL', '/cache/dav/a/')).toBe(201);
    for (const path of ['/cache/dav/', '/cache/dav/never/made/']) {
      expect(await properties(path)).toMatchObject({ status: 207, text: expect.stringContaining('<D:collection/>') });
    }
    expect((await properties('/cache/dav/a/', '1')).status).toBe(403);
  });

  it('describes a key that exists', async () => {
    expect((await properties('/cache/dav/a/b&c')).status).toBe(404);
    await send('PUT', '/cache/dav/a/b&c', Buffer.from('value'));
    const { status, text } = await properties('/cache/dav/a/b&c');
    expect(status).toBe(207);
    expect(text).toContain('<D:href>/cache/dav/a/b%26c</D:href>');
    expect(text).toContain('<D:resourcetype/><D:getcontentlength>5</D:getcontentlength>');
  });
});
