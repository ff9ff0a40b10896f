// zstd in HTTP responses, and in the uploads that store what they return.

import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { compress, decompress } from '../../../src/lib/zstd/zstd.js';
import { compressibleBytes, unsizedFrame } from '../../support/content/zstd-frames.js';
import { FileServer } from '../../support/servers/file-server.js';

let server: FileServer;
beforeAll(async () => {
  server = await FileServer.start({ gateways: ['http'] });
});
afterAll(() => server.close());

const prefersZstd = { 'accept-encoding': 'gzip, zstd, identity;q=0.5' };
const blobPath = (content: Uint8Array) => `/blobs/${hashHex(digestBlob(content).hash)}`;
const send = (method: string, path: string, body: Uint8Array) =>
  server.ask(method, path, { body, headers: { 'content-encoding': 'zstd' } });

async function put(path: string, content: Buffer): Promise<string> {
  expect((await send('PUT', path, unsizedFrame(content))).status).toBeLessThan(300);
  return path;
}

async function post(content: Buffer): Promise<string> {
  await send('POST', '/blobs', compress(content, 1));
  return blobPath(content);
}

async function putFile(content: Buffer): Promise<string> {
  const json = { file_name: 'file', file_size: content.length };
  const session = `/api/v1/uploads/${(await server.call('POST', '/api/v1/uploads', { json })).data?.upload_id}`;
  await put(`${session}?offset=0`, content);
  return `/api/v1/files/${(await server.call('POST', `${session}/complete`)).data?.file_id}`;
}

const sha256 = (content: Buffer) => createHash('sha256').update(content).digest('hex');

describe.each([
  { name: 'a small blob', size: 2000, store: post },
  { name: 'a large blob', size: 900_001, store: (content: Buffer) => put(blobPath(content), content) },
  { name: 'a cache value', size: 900_002, store: (content: Buffer) => put('/cache/test/key', content) },
  {
    name: 'a cached blob',
    size: 900_003,
    store: (content: Buffer) => put(`/cache/test/cas/${sha256(content)}`, content),
  },
  { name: 'a file', size: 900_004, store: putFile },
])('$name', ({ size, store }) => {
  const content = compressibleBytes(size);
  let path: string;
  beforeAll(async () => {
    path = await store(content);
  });

  it.each(['h1', 'h2'] as const)('is compressed for a client that prefers zstd, over %s', async (version) => {
    const plain = await server.ask('GET', path, { version });
    const { headers, body } = await server.ask('GET', path, { version, headers: prefersZstd });
    expect(headers).toMatchObject({
      'content-encoding': 'zstd',
      etag: `W/${plain.headers.etag}`,
      'accept-ranges': 'none',
      vary: expect.stringContaining('accept-encoding'),
    });
    expect([plain.body.equals(content), content.equals(decompress(body, size))]).toEqual([true, true]);
    expect(body.length).toBeLessThan(0.8 * size);
    const again = await server.ask('GET', path, {
      version,
      headers: { ...prefersZstd, 'if-none-match': headers.etag! },
    });
    expect([again.status, again.headers.etag]).toEqual([304, headers.etag]);
  });

  it.each([
    { 'accept-encoding': 'gzip, deflate, br, zstd' },
    { 'accept-encoding': 'zstd;q=0.5, identity' },
    { ...prefersZstd, range: 'bytes=0-' },
    { 'accept-encoding': 'zstd', via: '1.0 proxy' },
  ])('is not compressed for %j', async (headers) => {
    expect((await server.ask('GET', path, { headers })).body.equals(content)).toBe(true);
  });
});

describe('an upload stores nothing', () => {
  const content = compressibleBytes(700_000, 2);
  const zeros = Buffer.concat(Array(80).fill(compress(new Uint8Array(2 ** 20), 1)));
  it.each([
    { name: 'is cut off', body: unsizedFrame(content).subarray(0, -1), status: 400 },
    { name: 'is not zstd', body: content, status: 400 },
    { name: 'has too large a window', body: unsizedFrame(content, 27), status: 400 },
    { name: 'exceeds the compression ratio', body: zeros, status: 413 },
  ])('if it $name', async ({ body, status }) => {
    for (const path of [blobPath(content), '/cache/test/refused']) {
      expect([(await send('PUT', path, body)).status, (await server.ask('GET', path)).status]).toEqual([status, 404]);
    }
  });
});
