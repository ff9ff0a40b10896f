// What a cache stores of an upload that arrives compressed.

import { hash } from 'node:crypto';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { expect, it } from 'vitest';
import { ByteStream } from '../../../../src/gen/google/bytestream/bytestream_pb.js';
import { compress } from '../../../../src/lib/zstd/zstd.js';
import { compressibleBytes } from '../../../support/content/converted-blobs.js';
import { serve } from '../../../support/servers/served.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { withDirectory } from '../../../support/stores/local-store.js';

const random = seededRandom(1);
const oneFrame = (bytes: Uint8Array) => [compress(bytes, 19)];
const twoFrames = (bytes: Uint8Array) => [bytes.subarray(0, 999), bytes.subarray(999)].flatMap(oneFrame);

it.each([
  { name: 'keeps the one frame of a small blob', size: 20_000, framesOf: oneFrame, isKept: true },
  { name: 'recompresses several frames', size: 20_000, framesOf: twoFrames },
  { name: 'recompresses a frame of several blocks', size: 70_000, framesOf: oneFrame },
  { name: 'keeps no frame without compression at rest', size: 20_000, framesOf: oneFrame, compressionAtRest: false },
])('$name', ({ size, framesOf, isKept = false, compressionAtRest = true }) =>
  withDirectory(async (data) => {
    const cache = { bytesMax: 2 ** 26, keepSeconds: 3600, whenFull: 'evict' } as const;
    const { server, url } = await serve(undefined, { data, gateways: ['bazel'], cache, compressionAtRest });
    const client = createClient(ByteStream, createGrpcTransport({ baseUrl: url }));
    const blob = compressibleBytes(random, size);
    const digest = `${hash('sha256', blob)}/${size}`;
    async function* upload(bytes: Uint8Array) {
      const resourceName = `uploads/1/compressed-blobs/zstd/${digest}`;
      yield { resourceName, data: Buffer.concat(framesOf(bytes)), finishWrite: true };
    }
    const read = async (kind: string) => {
      const pieces: Uint8Array[] = [];
      for await (const message of client.read({ resourceName: `${kind}/${digest}` })) pieces.push(message.data);
      return Buffer.concat(pieces);
    };
    try {
      await expect(client.write(upload(compressibleBytes(random, size)))).rejects.toThrow();
      await client.write(upload(blob));
      expect((await read('blobs')).equals(blob)).toBe(true);
      expect((await read('compressed-blobs/zstd')).equals(Buffer.concat(framesOf(blob)))).toBe(isKept);
    } finally {
      await server.close();
    }
  }),
);
