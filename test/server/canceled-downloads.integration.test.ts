// A socket may still hold a buffer of a download that its client has canceled. No later call may get that buffer.

import { expect, it } from 'vitest';
import { type Digest, hashHex } from '../../src/base/digest.js';
import { unreturnedBuffers } from '../../src/base/node/buffers.js';
import { encodeResource } from '../../src/client/transport/message.js';
import { errorCodes, frameFlags, frameTypes, settingNames } from '../../src/lib/http2/protocol.js';
import { data, frame, numbers, preface, RawHttp2, request, setting } from '../support/protocols/raw-http2.js';
import { serve } from '../support/servers/served.js';
import { openStoreIn, withDirectory } from '../support/stores/local-store.js';

const grpc = { ':path': '/zako.v1.transport.Transport/Download', 'content-type': 'application/grpc', te: 'trailers' };
const downloads = {
  HTTP: ({ hash }: Digest) => [request(1, { ':method': 'GET', ':path': `/blobs/${hashHex(hash)}` })],
  gRPC: (digest: Digest) => [request(1, grpc, 0), data(1, encodeResource(digest), frameFlags.endStream)],
};
/** Longer than the head of a message, which is all that may differ from the blob's own bytes. */
const foreignRuns = [Buffer.alloc(16, 0xdb), Buffer.alloc(16, 'b')];

it.each(Object.entries(downloads))('a canceled %s download sends only its own bytes', (_, download) =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const { server, url, port } = await serve(store);
    const client = RawHttp2.open(port, Buffer.concat([preface, setting(settingNames.initialWindowSize, 2 ** 30)]));
    try {
      const own = await store.write(Buffer.alloc(32 << 20, 'a'));
      const other = await store.write(Buffer.alloc(2 << 20, 'b'));
      client.socket.pause();
      client.send(frame(frameTypes.windowUpdate, 0, 0, numbers(2 ** 30)), ...download(own.digest));
      const downloadOther = async () => (await fetch(`${url}/blobs/${hashHex(other.digest.hash)}`)).arrayBuffer();
      // The first download fills its socket meanwhile.
      for (let count = 0; count < 4; count++) await downloadOther();
      const isReading = () => [...unreturnedBuffers().keys()].some((buffer) => buffer.at(-1) === 'a'.charCodeAt(0));
      client.send(
        frame(frameTypes.resetStream, 0, 1, numbers(errorCodes.cancel)),
        frame(frameTypes.ping, 0, 0, Buffer.alloc(8)),
      );
      await expect.poll(isReading).toBe(false);
      await downloadOther();
      client.socket.resume();
      await expect.poll(() => client.of(frameTypes.ping).length).toBe(1);
      const body = client.body(1);
      expect(body.length).toBeGreaterThan(0);
      expect(foreignRuns.map((run) => body.indexOf(run))).toEqual([-1, -1]);
    } finally {
      client.socket.destroy();
      await server.close();
      await store.close();
    }
  }),
);
