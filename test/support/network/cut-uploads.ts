// Cuts uploads at known offsets. The proxy stalls each connection, and cuts it once the server has taken the bytes, so
// that no count depends on the server's speed.

import { createClient } from '@connectrpc/connect';
import { expect, onTestFinished } from 'vitest';
import { transportOver } from '../../../src/client/grpc/connect-transport.js';
import { openNodeTransport } from '../../../src/client/node-transport.js';
import { encodeDigest } from '../../../src/client/transport/wire.js';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { startCuttingProxy } from './cutting-proxy.js';

export const mib = 2 ** 20;
/** What each connection delivers for certain, and what it may carry beyond that. */
export const stepBytes = 3 * mib;
export const slackBytes = mib / 4;

export async function cutUploads(url: string, content: Uint8Array, { token = '', asPart = false } = {}) {
  const proxy = await startCuttingProxy(url);
  onTestFinished(() => proxy.close());
  proxy.stallAfterBytesToServer = stepBytes + slackBytes;
  const transport = openNodeTransport(url, token === '' ? {} : { token });
  onTestFinished(() => transport.close());
  const service = createClient(BlobService, transportOver(transport));
  const request = { digest: encodeDigest(digestBlob(content)), asPart };
  const offset = async () => Number((await service.getUploadOffset(request)).offset);
  const reached = (steps: number) => expect.poll(offset).toBeGreaterThanOrEqual(steps * stepBytes);
  return {
    proxy,
    offset,
    /** Cuts the upload this many times, and then lets it finish. */
    async cut(count: number) {
      for (let steps = 1; steps <= count; steps++) {
        await reached(steps);
        if (steps === count) proxy.stallAfterBytesToServer = Number.POSITIVE_INFINITY;
        proxy.cutAll();
      }
    },
  };
}
