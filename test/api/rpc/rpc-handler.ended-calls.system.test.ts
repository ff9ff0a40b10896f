// Calls that end prematurely: canceled, interrupted, timed out, overtaken, or with an early response.

import { connect as connectHttp2 } from 'node:http2';
import { connect as connectSocket } from 'node:net';
import { create, toBinary } from '@bufbuild/protobuf';
import { Code } from '@connectrpc/connect';
import { describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import { connectionLimits } from '../../../src/base/limits/connection.js';
import { UploadRequestSchema } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { chunkMessage, freshBlob, metadataMessage, sequence, uploadMessages } from '../../conformance/wire-blobs.js';
import { allProtocols } from '../../conformance/wire-protocols.js';
import { MemoryStore } from '../../support/stores/memory-store.js';
import { useRpcServer } from './rpc-clients.js';
import type { GivenDeps } from './rpc-server.js';
import { WatchedStore } from './watched-store.js';

const everyWay = allProtocols
  .filter(({ isJson, name }) => !isJson && !name.includes('gzip'))
  .map(({ name }) => ({ name }));

describe.each([{ withFastPath: true }, { withFastPath: false }])(
  'with the fast path: $withFastPath',
  ({ withFastPath }) => {
    const setUp = useRpcServer({ withFastPath });

    describe.each(everyWay)('an interrupted call: $name', ({ name }) => {
      it('closes the handle when a download is canceled', async () => {
        const store = new WatchedStore();
        const { server, transport } = await setUp({ store }, name);
        const blob = freshBlob(30_000_000);
        await store.write(blob.bytes);
        const abort = new AbortController();
        const download = async () => {
          for await (const _ of transport.download({ metadata: { digest: blob.message } }, { signal: abort.signal })) {
            expect(store.openHandles).toBe(1);
            abort.abort();
          }
        };
        await expect(download()).rejects.toMatchObject({ code: Code.Canceled });
        await expect.poll(() => store.openHandles).toBe(0);
        await expect.poll(() => server.calls).toMatchObject([{ code: 'canceled' }]);
        expect(server.errors).toEqual([]);
      });

      it('aborts the write when an upload is canceled', async () => {
        const store = new WatchedStore();
        const { server, transport } = await setUp({ store }, name);
        const blob = freshBlob(1000);
        const abort = new AbortController();
        const stalled = (async function* () {
          yield metadataMessage(blob.message);
          yield chunkMessage(blob.bytes.subarray(0, 500));
          await new Promise(() => {});
        })();
        const call = transport.upload(stalled, { signal: abort.signal });
        await expect.poll(() => store.writes).toEqual(['in flight']);
        abort.abort();
        await expect(call).rejects.toMatchObject({ code: Code.Canceled });
        await expect.poll(() => store.writes).not.toEqual(['in flight']);
        expect(store.writes).not.toContain('done');
        expect(await store.usage()).toEqual({ blobs: 0, bytes: 0 });
        await expect.poll(() => server.calls).toHaveLength(1);
        // Over HTTP/2 this client ends its request normally before resetting the stream, so the upload has too few bytes.
        expect(['canceled', 'invalid_argument']).toContain(server.calls[0]!.code);
        expect(server.errors).toEqual([]);
      });

      it('reports the shutdown to calls in flight', async () => {
        const store = new WatchedStore();
        const shutdown = new AbortController();
        const { transport } = await setUp({ store, shutdown: shutdown.signal }, name);
        const stalled = (async function* () {
          yield metadataMessage(freshBlob(1000).message);
          await new Promise(() => {});
        })();
        const call = transport.upload(stalled);
        call.catch(() => {});
        await expect.poll(() => store.writes).toEqual(['in flight']);
        shutdown.abort();
        await expect(call).rejects.toMatchObject({ code: Code.Unavailable });
      });
    });

    it.each([
      { name: 'reset halfway', sentBytes: 500, cut: 'stream' },
      { name: 'reset after its last byte, but without an end', sentBytes: 1000, cut: 'stream' },
      { name: 'disconnected halfway', sentBytes: 500, cut: 'session' },
      { name: 'disconnected after its last byte, but without an end', sentBytes: 1000, cut: 'session' },
    ] as const)('an upload that is $name stores nothing', async ({ sentBytes, cut }) => {
      const store = new WatchedStore();
      const { server, cleanUp } = await setUp({ store });
      const blob = freshBlob(1000);
      const session = connectHttp2(server.baseUrl);
      cleanUp(() => session.destroy());
      const stream = session.request({
        ':method': 'POST',
        ':path': '/zako.v1.transport.Transport/Upload',
        'content-type': 'application/grpc+proto',
        te: 'trailers',
      });
      stream.on('error', () => {});
      for (const message of [metadataMessage(blob.message), chunkMessage(blob.bytes.subarray(0, sentBytes))]) {
        stream.write(uploadBytes(message));
      }
      await expect.poll(() => store.writes).toEqual(['in flight']);
      await new Promise((resolve) => setTimeout(resolve, 50));
      // Not close(), which would end the request properly before it resets the stream.
      if (cut === 'stream') stream.destroy();
      else session.destroy();
      await expect.poll(() => store.writes).not.toEqual(['in flight']);
      expect(store.writes).not.toContain('done');
      expect(store.sources).toEqual(['failed']);
      await expect.poll(() => server.calls).toMatchObject([{ code: 'canceled' }]);
      expect(await store.usage()).toEqual({ blobs: 0, bytes: 0 });
      expect(server.errors).toEqual([]);
    });

    describe('races of uploads', () => {
      it('the loser succeeds, even if its client has stalled', async () => {
        const store = new WatchedStore();
        const { transport } = await setUp({ store });
        const blob = freshBlob(1000);
        let resume = () => {};
        const paused = new Promise<void>((resolve) => {
          resume = resolve;
        });
        const slow = (async function* () {
          yield metadataMessage(blob.message);
          await paused;
          yield chunkMessage(blob.bytes);
        })();
        const loser = transport.upload(slow);
        await expect.poll(() => store.writes).toEqual(['in flight']);
        expect((await transport.upload(uploadMessages(blob))).committedSize).toBe(1000n);
        resume();
        expect((await loser).committedSize).toBe(1000n);
      });

      it('responds early if the store does', async () => {
        const store = new MemoryStore();
        const blob = freshBlob(1000);
        store.write = async (source) => {
          const iterator = (source as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
          await iterator.next();
          await iterator.return?.();
          return { digest: blob.digest, existed: true, durability: 'memory' };
        };
        const { transport } = await setUp({ store });
        const stalled = (async function* () {
          yield metadataMessage(blob.message);
          yield chunkMessage(blob.bytes.subarray(0, 10));
          await new Promise(() => {});
        })();
        expect((await transport.upload(stalled)).committedSize).toBe(1000n);
      });

      it("reports the client's error, not the store's resulting one", async () => {
        const store = new MemoryStore();
        store.write = async (source) => {
          try {
            for await (const _ of source as AsyncIterable<Uint8Array>);
          } catch (error) {
            throw new CairnError('storage', 'the source failed', { cause: error });
          }
          throw new Error('unreachable');
        };
        const { server, transport } = await setUp({ store });
        const { message } = freshBlob(10);
        const call = transport.upload(sequence([metadataMessage(message), metadataMessage(message)]));
        await expect(call).rejects.toMatchObject({ code: Code.InvalidArgument });
        expect(server.errors).toEqual([]);
      });

      it('fails as soon as more bytes arrive than declared', async () => {
        const store = new MemoryStore();
        store.write = async (source) => {
          for await (const _ of source as AsyncIterable<Uint8Array>);
          throw new Error('took them');
        };
        const { transport } = await setUp({ store });
        const blob = freshBlob(10);
        const endless = (async function* () {
          yield metadataMessage(blob.message);
          yield chunkMessage(new Uint8Array(11));
          await new Promise(() => {});
        })();
        await expect(transport.upload(endless)).rejects.toMatchObject({ code: Code.InvalidArgument });
      });
    });

    describe('an upload with an early response', () => {
      /** Starts uploading an existing blob on a new socket, and waits for the response. */
      async function beginUpload(given: GivenDeps = {}) {
        const { server, cleanUp } = await setUp(given);
        const blob = freshBlob(200_000);
        await server.deps.store.write(blob.bytes);
        const socket = connectSocket(server.port, '127.0.0.1');
        cleanUp(() => void socket.destroy());
        const state = { received: '', closed: false };
        socket.on('data', (bytes) => {
          state.received += bytes;
        });
        socket.on('close', () => {
          state.closed = true;
        });
        socket.on('error', () => {});
        const head = (path: string, type: string) => `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Type: ${type}\r\n`;
        const send = (bytes: Uint8Array) => {
          socket.write(`${bytes.length.toString(16)}\r\n`);
          socket.write(bytes);
          socket.write('\r\n');
        };
        socket.write(
          `${head('/zako.v1.transport.Transport/Upload', 'application/connect+proto')}Transfer-Encoding: chunked\r\n\r\n`,
        );
        send(uploadBytes(metadataMessage(blob.message)));
        await expect.poll(() => state.received).toContain('already_exists');
        return { server, blob, socket, state, head, send };
      }

      /** The linger timers. The test fires them, even if they were canceled. */
      function heldClock() {
        const alarms: (() => void)[] = [];
        const after = (milliseconds: number, callback: () => void) => {
          if (milliseconds === connectionLimits.lingerSilentMilliseconds) alarms.push(callback);
          return () => {};
        };
        return { alarms, clock: { ...systemClock, after } };
      }

      it('keeps the connection usable once the rest has arrived', async () => {
        const { alarms, clock } = heldClock();
        const { blob, socket, state, head, send } = await beginUpload({ clock });
        send(uploadBytes(chunkMessage(blob.bytes)));
        socket.write('0\r\n\r\n');
        const list = `${head('/cairn.v1.BlobService/List', 'application/json')}Content-Length: 2\r\n\r\n{}`;
        socket.write(list);
        await expect.poll(() => state.received).toContain('totalCount');
        // On a busy machine timers can fire after the end has arrived but before it is seen.
        for (const ring of alarms) ring();
        socket.write(list);
        await expect.poll(() => state.received.split('totalCount')).toHaveLength(3);
      });

      it('loses its connection if the rest does not arrive in time', async () => {
        const { alarms, clock } = heldClock();
        const { state } = await beginUpload({ clock });
        await expect.poll(() => alarms).toHaveLength(1);
        expect(state.closed).toBe(false);
        alarms[0]!();
        await expect.poll(() => state.closed).toBe(true);
      });
    });

    it('enforces the deadline on the server', async () => {
      const { server } = await setUp();
      const response = await fetch(`${server.baseUrl}/grpc.health.v1.Health/Watch`, {
        method: 'POST',
        headers: { 'content-type': 'application/connect+json', 'connect-timeout-ms': '100' },
        body: Buffer.from('00000000027b7d', 'hex'),
      });
      expect(await response.text()).toContain('"deadline_exceeded"');
      await expect.poll(() => server.calls).toMatchObject([{ code: 'deadline_exceeded' }]);
    });
  },
);

function uploadBytes(message: ReturnType<typeof metadataMessage>): Buffer {
  return enveloped(toBinary(UploadRequestSchema, create(UploadRequestSchema, message)));
}

/** An envelope: flags, length and message. */
function enveloped(bytes: Uint8Array): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([head, bytes]);
}
