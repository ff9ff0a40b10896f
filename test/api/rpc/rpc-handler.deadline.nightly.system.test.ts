// A download that must begin before its deadline, in real time.

import { create, toBinary } from '@bufbuild/protobuf';
import { encodeEnvelope } from '@connectrpc/connect/protocol';
import { describe, expect, it } from 'vitest';
import { DownloadRequestSchema } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { freshBlob } from '../../conformance/wire-blobs.js';
import { useRpcServer } from './rpc-clients.js';
import { WatchedStore } from './watched-store.js';

describe.each([true, false])('with the fast path: %s', (withFastPath) => {
  const setUp = useRpcServer({ withFastPath });

  it('closes the handle of a download at the deadline, even if the client is not reading', async () => {
    const store = new WatchedStore();
    const { server } = await setUp({ store });
    const blob = freshBlob(30_000_000);
    await store.write(blob.bytes);
    const request = create(DownloadRequestSchema, { metadata: { digest: blob.message } });
    const response = await fetch(`${server.baseUrl}/zako.v1.transport.Transport/Download`, {
      method: 'POST',
      headers: { 'content-type': 'application/connect+proto', 'connect-timeout-ms': '500' },
      body: Buffer.from(encodeEnvelope(0, toBinary(DownloadRequestSchema, request))),
    });
    expect(store.openedCount).toBe(1);
    await expect.poll(() => store.openHandles).toBe(0);
    expect(server.calls).toEqual([]);
    await response.body?.cancel();
  });
});
