// Every protocol that sends zstd passes stored frames on, through the whole store stack.

import { createHash } from 'node:crypto';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { connect, digestBlob, FileClient } from '../../../src/client/client.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { compress, decompress } from '../../../src/lib/zstd/zstd.js';
import { LocalStore } from '../../../src/store/cas/local-store.js';
import { compressibleBytes } from '../../support/content/zstd-frames.js';
import { ask } from '../../support/protocols/http-client.js';
import { FileServer } from '../../support/servers/file-server.js';

/** The bytes of content that the store has returned as frames. */
let framedBytes = 0;

/** Makes the local store pretend that all its blobs are stored compressed. */
function fakeCompressedHandles(): void {
  const { open } = LocalStore.prototype;
  vi.spyOn(LocalStore.prototype, 'open').mockImplementation(async function (this: LocalStore, hash) {
    const handle = await open.call(this, hash);
    return (
      handle && {
        digest: handle.digest,
        localPath: undefined,
        read: (range) => handle.read(range),
        async readCompressed(range) {
          framedBytes += range.end - range.start;
          return compress(await handle.read(range), 1);
        },
        close: () => handle.close(),
      }
    );
  });
}

const content = compressibleBytes(1_500_000);
const digest = digestBlob(content);
const sha256 = createHash('sha256').update(content).digest('hex');
const headers = { 'accept-encoding': 'zstd' };
let served: FileServer;
let fileId: string;

beforeAll(async () => {
  fakeCompressedHandles();
  served = await FileServer.start({ gateways: ['bazel', 'http'] });
  await ask('h1', `${served.url}/cache/test/cas/${sha256}`, { method: 'PUT', body: content });
  const files = new FileClient({ addresses: [served.url] });
  fileId = (await files.upload('file', content)).file_id;
  files.close();
});
beforeEach(() => {
  framedBytes = 0;
});
afterAll(async () => {
  vi.restoreAllMocks();
  await served.close();
});

it.each([
  { name: 'a blob', path: () => `/blobs/${hashHex(digest.hash)}` },
  { name: 'a blob by its SHA-256', path: () => `/cache/test/cas/${sha256}` },
  { name: 'a file', path: () => `/api/v1/files/${fileId}` },
])('over HTTP: $name', async ({ path }) => {
  const { body } = await ask('h1', served.url + path(), { headers });
  expect(content.equals(decompress(body, content.length))).toBe(true);
  expect(framedBytes).toBe(content.length);
});

it('over ByteStream, from an offset', async () => {
  const bytes = createClient(ByteStream, createGrpcTransport({ baseUrl: served.url }));
  const request = { resourceName: `compressed-blobs/zstd/${sha256}/${content.length}`, readOffset: 100n };
  const pieces: Uint8Array[] = [];
  for await (const { data } of bytes.read(request)) pieces.push(data);
  expect(content.subarray(100).equals(decompress(Buffer.concat(pieces), content.length - 100))).toBe(true);
  expect(framedBytes).toBe(content.length - 100);
});

it.each([
  { compression: 'auto', want: content.length - 100 },
  { compression: 'always', want: content.length - 100 },
  { compression: 'never', want: 0 },
] as const)('to the library, with the compression $compression', async ({ compression, want }) => {
  const client = connect(served.url, { compression });
  const received = await client.bytes(digest, { start: 100 }).finally(() => client.close());
  expect(content.subarray(100).equals(received)).toBe(true);
  expect([framedBytes, client.traffic().receivedBytes < content.length / 2]).toEqual([want, want > 0]);
});
