import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { expect, it, onTestFinished, vi } from 'vitest';
import { sliceType } from '../../src/api/http/read-slice.js';
import { hashHex } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import { ByteStream } from '../../src/gen/google/bytestream/bytestream_pb.js';
import { Transport } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { LocalStore } from '../../src/store/cas/local-store.js';
import { sliceOf } from '../support/content/slices.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { startTestServer, type TestServer } from '../support/servers/tiers.js';

const blob = new Uint8Array(2 ** 21);
const hash = hashBytes(blob);
const path = `/blobs/${hashHex(hash)}`;
const grpc = ({ url }: TestServer) => createGrpcTransport({ baseUrl: url });
const byteStream = (name: string) => (server: TestServer) =>
  createClient(ByteStream, grpc(server)).write(
    Readable.from([{ resourceName: `uploads/1/blobs/${name}/${blob.length}`, data: blob, finishWrite: true }]),
  );
const uploads: Record<string, (server: TestServer) => Promise<unknown>> = {
  PUT: (server) => server.put(path, blob),
  POST: (server) => server.status('/blobs', { method: 'POST', body: blob }),
  Upload: (server) =>
    createClient(Transport, grpc(server)).upload(
      Readable.from([
        { payload: { case: 'metadata', value: { digest: { blake3: hash, sizeBytes: BigInt(blob.length) } } } },
        { payload: { case: 'chunk', value: blob } },
      ]),
    ),
  'ByteStream by BLAKE3': byteStream(`blake3/${hashHex(hash)}`),
  'ByteStream by SHA-256': byteStream(createHash('sha256').update(blob).digest('hex')),
};

it.each(Object.entries(uploads))(
  'the first verified range after a large %s reads one chunk group',
  async (_, upload) => {
    lowerLimits(storeLimits, { lazyOutboardBlobBytesMax: 2 ** 20 });
    const server = await startTestServer({ workers: 0, gateways: ['bazel'] });
    let bytesRead = 0;
    const { open } = LocalStore.prototype;
    const uses = vi.spyOn(LocalStore.prototype, 'open').mockImplementation(async function (this: LocalStore, wanted) {
      const handle = (await open.call(this, wanted))!;
      return {
        digest: handle.digest,
        localPath: handle.localPath,
        close: () => handle.close(),
        read(range, target) {
          bytesRead += range.end - range.start;
          return handle.read(range, target);
        },
      };
    });
    onTestFinished(() => uses.mockRestore());

    await upload(server);
    const response = await server.request(path, { headers: { accept: sliceType, range: 'bytes=0-4095' } });
    expect(new Uint8Array(await response.arrayBuffer())).toEqual(await sliceOf(blob, { start: 0, end: 4096 }));
    expect(bytesRead).toBe(16 * 1024);
  },
);
