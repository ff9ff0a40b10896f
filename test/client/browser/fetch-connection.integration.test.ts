// The browser client on Node's `fetch`, against a real server and misbehaving ones.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Digest, toDigest } from '../../../src/base/digest.js';
import type { BlobClient } from '../../../src/client/blob-client.js';
import { connect } from '../../../src/client/browser/connect.js';
import { connect as connectNode } from '../../../src/client/connect.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { uploadTree } from '../../support/content/upload-tree.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';

const small = seededRandom(1).bytes(1000);
const large = seededRandom(2).bytes(1_500_000);

async function read(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return Buffer.concat(all);
}

describe('the browser client', () => {
  let store: WatchedStore;
  let served: Served;
  let client: BlobClient;

  beforeEach(async () => {
    store = new WatchedStore();
    served = await serve(store);
    client = connect(served.url);
  });

  afterEach(async () => {
    client.close();
    await served.server.close();
  });

  it.each([true, false])('mentions --cors-origin only to a page of another origin: %s', async (isOther) => {
    onTestFinished(() => void vi.unstubAllGlobals());
    vi.stubGlobal('origin', isOther ? 'http://app.example' : served.url);
    vi.stubGlobal('fetch', () => Promise.reject(new TypeError('Failed to fetch')));
    const once = connect(served.url, { retryCount: 0 });
    onTestFinished(() => once.close());
    await expect(once.usage()).rejects.toSatisfy(
      ({ code, message }) => code === 'unavailable' && message.includes('--cors-origin') === isOther,
    );
  });

  it.each([
    { name: 'small bytes', source: () => small, bytes: small },
    { name: 'large bytes', source: () => large, bytes: large },
    { name: 'a small file', source: () => new Blob([Buffer.from(small)]), bytes: small },
    { name: 'a large file', source: () => new Blob([Buffer.from(large)]), bytes: large },
    { name: 'a stream', source: () => new Blob([Buffer.from(large)]).stream(), bytes: large },
    { name: 'empty content', source: () => new Uint8Array(0), bytes: new Uint8Array(0) },
  ])('stores $name once, and reads it back', async ({ source, bytes }) => {
    const digest = digestBlob(bytes);
    expect(await client.missing([digest])).toEqual(bytes.length === 0 ? [] : [digest]);
    const isEmpty = bytes.length === 0;
    expect(await client.put(source())).toEqual({ digest, existed: isEmpty });
    expect(await client.put(source())).toEqual({ digest, existed: true });
    expect(await client.missing([digest])).toEqual([]);
    expect((await read(client.get(digest))).equals(bytes)).toBe(true);
    expect((await read(client.get(digest.hash))).equals(bytes)).toBe(true);
  });

  it('reads ranges, and fails for missing data', async () => {
    const { digest } = await client.put(large);
    const part = await read(client.get(digest, { start: 70_000, length: 300_000 }));
    expect(part.equals(large.subarray(70_000, 370_000))).toBe(true);
    expect((await read(client.get(digest, { start: large.length - 1 }))).equals(large.subarray(-1))).toBe(true);
    expect((await read(client.get(digest, { start: 5, length: 0 }))).length).toBe(0);
    await expect(read(client.get(digest, { start: large.length + 1 }))).rejects.toMatchObject({ code: 'out_of_range' });
    const otherSize = toDigest(digest.hash, 2_000_000);
    const absent = digestBlob(small);
    for (const [blob, options] of [
      [absent, {}],
      [absent, { start: 3, length: 0 }],
      [absent, { start: 3, length: 9 }],
      [otherSize, {}],
      [otherSize, { length: 9 }],
    ] as const) {
      await expect(read(client.get(blob, options))).rejects.toMatchObject({ code: 'not_found' });
    }
    // No discarded response remains in flight.
    await expect.poll(() => store.openHandles).toBe(0);
  });

  it('rejects content that does not match the expected digest', async () => {
    await expect(
      client.put(new Blob([Buffer.from(large)]), { expect: digestBlob(large.subarray(1)) }),
    ).rejects.toMatchObject({
      code: 'digest_mismatch',
    });
  });

  it('lists trees and reads their files', async () => {
    const node = connectNode(served.url);
    const root = await uploadTree(node, { 'a/b.txt': 'hello', link: { link: 'a/b.txt' }, none: { directory: true } });
    node.close();
    const tree = await client.tree(root);
    expect([tree.itemCount, tree.fileBytes]).toEqual([3, 5]);
    const paths: string[] = [];
    for await (const { path } of tree.items()) paths.push(path);
    expect(paths).toEqual(['a/b.txt', 'link', 'none']);
    expect(`${await read(tree.read('link'))}`).toBe('hello');
    expect(`${await read(tree.read('a/b.txt', { start: 1, length: 3 }))}`).toBe('ell');
    expect(`${await read(tree.read('a/b.txt', { start: 1, length: 3, verify: true }))}`).toBe('ell');
    await expect(read(tree.read('a/c'))).rejects.toMatchObject({ code: 'not_found' });
    await expect(read(tree.read('a'))).rejects.toMatchObject({ code: 'failed_precondition' });
    await expect(client.tree('f'.repeat(64))).rejects.toMatchObject({ code: 'not_found' });
  });

  it('cancels all calls on close', async () => {
    const { digest } = await client.put(large);
    const pieces = client.get(digest);
    await pieces.next();
    client.close();
    await expect(read(pieces)).rejects.toMatchObject({ code: 'canceled' });
    await expect(client.missing([digest])).rejects.toMatchObject({ code: 'canceled' });
  });

  it('cancels a call when its signal aborts', async () => {
    const { digest } = await client.put(large);
    const controller = new AbortController();
    const pieces = client.get(digest, { signal: controller.signal });
    await pieces.next();
    controller.abort();
    await expect(read(pieces)).rejects.toMatchObject({ code: 'canceled' });
  });
});

describe('an intermediary', () => {
  let server: Server;
  let client: BlobClient;
  let respond: (request: IncomingMessage, response: ServerResponse) => void;
  const digest: Digest = digestBlob(large);

  beforeEach(async () => {
    server = createServer((request, response) => respond(request, response)).listen(0, '127.0.0.1');
    await new Promise((resolve) => server.once('listening', resolve));
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/store/`;
    client = connect(url, { retryCount: 1, retryIntervalMilliseconds: 1, user: 'zoë', password: 'pass' });
  });

  afterEach(() => {
    client.close();
    server.closeAllConnections();
    server.close();
  });

  it('cannot change a byte undetected', async () => {
    const other = Uint8Array.from(large);
    other[1_000_000]! ^= 1;
    respond = (_, response) => response.end(other);
    await expect(read(client.get(digest))).rejects.toMatchObject({ code: 'corrupt' });
  });

  it('may ignore ranges', async () => {
    respond = (_, response) => response.end(large);
    const part = await read(client.get(digest, { start: 100_000, length: 10 }));
    expect(part.equals(large.subarray(100_000, 100_010))).toBe(true);
  });

  it('may interrupt a response, and the client requests the rest', async () => {
    const asked: (string | undefined)[] = [];
    respond = ({ headers, url }, response) => {
      expect(url).toMatch(/^\/store\/blobs\/[0-9a-f]{64}$/);
      expect(headers.authorization).toBe(`Basic ${Buffer.from('zoë:pass').toString('base64')}`);
      asked.push(headers.range);
      const start = Number(/\d+/.exec(headers.range ?? '0')![0]);
      const range = `bytes ${start}-${large.length - 1}/${large.length}`;
      response.writeHead(start === 0 ? 200 : 206, {
        'content-length': large.length - start,
        ...(start > 0 && { 'content-range': range }),
      });
      if (start > 0) response.end(large.subarray(start));
      else response.write(large.subarray(0, 500_000), () => response.socket!.end());
    };
    expect((await read(client.get(digest))).equals(large)).toBe(true);
    expect(asked.length).toBe(2);
  });

  it.each([
    { status: 429, headers: {}, body: '{"code":"resource_exhausted","message":"full"}', code: 'no_space' },
    {
      status: 429,
      headers: { 'cairn-error': 'overloaded' },
      body: '{"code":"resource_exhausted","message":"busy"}',
      code: 'overloaded',
    },
    {
      status: 401,
      headers: {},
      body: '{"code":"unauthenticated","message":"no credentials"}',
      code: 'unauthenticated',
    },
    { status: 404, headers: {}, body: '<h1>Not here</h1>', code: 'not_found' },
    { status: 200, headers: {}, body: '<h1>Welcome</h1>', code: 'unavailable' },
    { status: 502, headers: {}, body: '<h1>Bad gateway</h1>', code: 'unavailable' },
  ])('may respond $status with $body', async ({ status, headers, body, code }) => {
    respond = (_, response) => response.writeHead(status, headers).end(body);
    await expect(client.missing([digest])).rejects.toMatchObject({ code });
  });
});
