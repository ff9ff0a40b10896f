// Behavior in which the fast path differs from the general handler. The differential test covers the rest.

import { once } from 'node:events';
import { type ClientHttp2Stream, connect } from 'node:http2';
import { gzipSync } from 'node:zlib';
import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { Code } from '@connectrpc/connect';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { nodeTokenHeader } from '../../../../src/api/auth/node-tokens.js';
import { budgetWaitMillisecondsMax } from '../../../../src/api/flow/held-bytes.js';
import { messageHead } from '../../../../src/api/rpc/fast-path/download.js';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../../src/base/clock.js';
import { connectionLimits } from '../../../../src/base/limits/connection.js';
import { envelopeOf } from '../../../../src/base/network/envelope.js';
import { BatchReadRequestSchema, BatchWriteRequestSchema } from '../../../../src/gen/cairn/v1/blob_service_pb.js';
import { NegotiateBlobsRequestSchema } from '../../../../src/gen/zako/v1/cas/cas_pb.js';
import {
  DownloadRequestSchema,
  DownloadResponseSchema,
  UploadRequestSchema,
} from '../../../../src/gen/zako/v1/transport/transport_pb.js';
import { chunkMessage, freshBlob, metadataMessage } from '../../../conformance/wire-blobs.js';
import { grpcTrailers } from '../../../support/protocols/grpc-trailers.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { ManualClock } from '../../../support/time/manual-clock.js';
import { type GivenDeps, startRpcServer } from '../rpc-server.js';

const cleanUps: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function open(method: 'Upload' | 'Download', given: GivenDeps = {}, headers: Record<string, string> = {}) {
  const server = await startRpcServer(given);
  cleanUps.push(() => server.stop());
  const session = connect(server.baseUrl);
  cleanUps.push(() => session.destroy());
  const stream = session.request({
    ':method': 'POST',
    ':path': `/zako.v1.transport.Transport/${method}`,
    'content-type': 'application/grpc',
    ...headers,
  });
  stream.on('error', () => {});
  return { server, session, stream };
}

async function status(stream: ClientHttp2Stream): Promise<number> {
  return Number((await grpcTrailers(stream))['grpc-status']);
}

const encode = (message: ReturnType<typeof metadataMessage>) =>
  envelopeOf(toBinary(UploadRequestSchema, create(UploadRequestSchema, message)));

describe('the fast path', () => {
  it('refuses a request that ends right after an envelope head', async () => {
    const { server, stream } = await open('Upload');
    const blob = freshBlob(100);
    stream.end(
      Buffer.concat([
        encode(metadataMessage(blob.message)),
        encode(chunkMessage(blob.bytes)),
        Buffer.from([0, 0, 0, 0, 9]),
      ]),
    );
    expect(await status(stream)).toBe(Code.InvalidArgument);
    expect(await server.deps.store.usage()).toMatchObject({ blobs: 0 });
  });

  it('ends a download at its deadline if its request never arrives', async () => {
    const { stream } = await open('Download', {}, { 'grpc-timeout': '50m' });
    expect(await status(stream)).toBe(Code.DeadlineExceeded);
  });

  it('closes the stream if the rest of an upload does not arrive after an early response', async () => {
    const waits: { milliseconds: number; callback: () => void }[] = [];
    const after = (milliseconds: number, callback: () => void) => {
      waits.push({ milliseconds, callback });
      return () => {};
    };
    const { stream, server } = await open('Upload', { clock: { ...systemClock, after } });
    stream.write(encode(chunkMessage(new Uint8Array(10))));
    expect(await status(stream)).toBe(Code.FailedPrecondition);
    const lingering = () =>
      waits.filter(({ milliseconds }) => milliseconds === connectionLimits.lingerSilentMilliseconds);
    await expect.poll(lingering).toHaveLength(1);
    expect(server.calls).toEqual([]);
    lingering()[0]!.callback();
    await expect.poll(() => server.calls).toMatchObject([{ code: 'failed_precondition' }]);
  });

  describe('times out a stalled client', () => {
    let lookAgain: (() => void) | undefined;
    const clock = {
      ...systemClock,
      after(milliseconds: number, callback: () => void) {
        if (milliseconds !== connectionLimits.stalledBodyMillisecondsMax)
          return systemClock.after(milliseconds, callback);
        lookAgain = callback;
        return () => {
          if (lookAgain === callback) lookAgain = undefined;
        };
      },
    };

    it('an upload: stores nothing, and reports the timeout', async () => {
      const store = new MemoryStore();
      let taken = 0;
      async function* counted(source: AsyncIterable<Uint8Array>) {
        for await (const piece of source) {
          taken += piece.length;
          yield piece;
        }
      }
      const write = store.write.bind(store);
      store.write = (source, options) => write(counted(source as AsyncIterable<Uint8Array>), options);
      const { stream, server } = await open('Upload', { store, clock });
      const blob = freshBlob(300_000);
      const responded = status(stream);
      stream.write(encode(metadataMessage(blob.message)));
      stream.write(encode(chunkMessage(blob.bytes.subarray(0, 100_000))));
      await expect.poll(() => lookAgain).toBeDefined();
      // Bytes that arrived meanwhile count as progress.
      stream.write(encode(chunkMessage(blob.bytes.subarray(100_000, 200_000))));
      await expect.poll(() => taken).toBe(200_000);
      lookAgain!();
      expect(server.calls).toEqual([]);
      lookAgain!();
      expect(await responded).toBe(Code.DeadlineExceeded);
      expect(await server.deps.store.usage()).toMatchObject({ blobs: 0 });
    });

    it('a download: closes the blob and the stream', async () => {
      const store = new MemoryStore();
      const blob = freshBlob(8_000_000);
      await store.write(blob.bytes);
      const { stream, server } = await open('Download', { store, clock });
      const request = create(DownloadRequestSchema, { metadata: { digest: blob.message } });
      stream.end(envelopeOf(toBinary(DownloadRequestSchema, request)));
      await new Promise((resolve) => stream.once('response', resolve));
      await expect.poll(() => lookAgain).toBeDefined();
      // The client does not read. After enough checks, one finds no progress.
      await expect.poll(() => lookAgain?.() ?? server.calls).toMatchObject([{ code: 'deadline_exceeded' }]);
    });

    describe.each([true, false])('a request (fast path: %s)', (withFastPath) => {
      async function begin(path: string, sent: Uint8Array, headers = {}) {
        const clock = new ManualClock();
        const server = await startRpcServer({ clock, withFastPath });
        const session = connect(server.baseUrl);
        cleanUps.push(() => server.stop());
        cleanUps.push(() => session.destroy());
        const stream = session.request({
          ':method': 'POST',
          ':path': path,
          'content-type': 'application/grpc',
          ...headers,
        });
        stream.on('error', () => {}).write(sent);
        let code: number | undefined;
        void status(stream).then((ended) => {
          code = ended;
        });
        const codeLater = () => {
          clock.advance(connectionLimits.stalledBodyMillisecondsMax);
          return code;
        };
        return { server, stream, codeLater };
      }
      const negotiate = '/zako.v1.cas.ContentAddressableStorage/NegotiateBlobs';
      const half = envelopeOf(new Uint8Array(100_000)).subarray(0, 50_000);

      it.each([
        { name: 'before its message', path: '/cairn.v1.BlobService/BatchWrite', sent: new Uint8Array(0) },
        { name: 'inside its message', path: '/cairn.v1.BlobService/BatchWrite', sent: half },
        { name: 'before its end', path: '/cairn.v1.BlobService/FindMissing', sent: envelopeOf(new Uint8Array(0)) },
        { name: 'before the first message of an upload', path: '/zako.v1.transport.Transport/Upload', sent: half },
        { name: 'inside a message of a bidirectional stream', path: negotiate, sent: half },
      ])('$name', async ({ path, sent }) => {
        const { server, codeLater } = await begin(path, sent);
        await expect.poll(codeLater).toBe(Code.DeadlineExceeded);
        await expect.poll(() => server.deps.messageBudget.takenBytes).toBe(0);
      });

      it("but not a node's upload between messages", async () => {
        const blob = freshBlob(100);
        const path = '/zako.v1.transport.Transport/Upload';
        const { server, stream, codeLater } = await begin(path, encode(metadataMessage(blob.message)), {
          [nodeTokenHeader]: 'token',
        });
        const write = vi.spyOn(server.deps.store, 'write');
        await expect.poll(() => write.mock.calls.length).toBe(1);
        for (let check = 0; check < 4; check++) codeLater();
        expect(await status(stream.end(encode(chunkMessage(blob.bytes))))).toBe(0);
      });

      it('but not a bidirectional stream between messages', async () => {
        const empty = envelopeOf(new Uint8Array(0));
        const { stream, codeLater } = await begin(negotiate, empty);
        await once(stream, 'data');
        for (let check = 0; check < 4; check++) codeLater();
        stream.end(empty);
        expect(await status(stream)).toBe(0);
      });
    });

    it.each([true, false])('a large response: refunds its memory (fast path: %s)', async (withFastPath) => {
      const store = new MemoryStore();
      const blob = freshBlob(1_000_000);
      await store.write(blob.bytes);
      const messageBudget = new ByteBudget(10_000_000);
      const server = await startRpcServer({ store, clock, messageBudget, withFastPath });
      const session = connect(server.baseUrl);
      cleanUps.push(() => server.stop());
      cleanUps.push(() => session.destroy());
      const path = '/cairn.v1.BlobService/BatchRead';
      const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
      stream.on('error', () => {});
      const request = create(BatchReadRequestSchema, { digests: [blob.message] });
      stream.end(envelopeOf(toBinary(BatchReadRequestSchema, request)));
      await new Promise((resolve) => stream.once('response', resolve));
      await expect.poll(() => lookAgain).toBeDefined();
      expect(messageBudget.takenBytes).toBeGreaterThanOrEqual(1_000_000);
      await expect.poll(() => lookAgain?.() ?? server.calls.length).toBe(1);
      expect(messageBudget.takenBytes).toBe(0);
    });
  });

  it('applies backpressure while the store is blocked, and then resumes', async () => {
    const store = new MemoryStore();
    let resume = () => {};
    const paused = new Promise<void>((resolve) => {
      resume = resolve;
    });
    const write = store.write.bind(store);
    store.write = async (source, options) => {
      await paused;
      return write(source, options);
    };
    const { stream, server } = await open('Upload', { store });
    const blob = freshBlob(8_000_000);
    const responded = status(stream);
    stream.write(encode(metadataMessage(blob.message)));
    stream.end(encode(chunkMessage(blob.bytes)));
    await new Promise((resolve) => setTimeout(resolve, 100));
    // The unsent bytes wait in the client.
    expect(stream.writableFinished).toBe(false);
    resume();
    expect(await responded).toBe(0);
    expect(await server.deps.store.usage()).toEqual({ blobs: 1, bytes: 8_000_000 });
  });

  it('does not reuse the buffer of an unsent response', async () => {
    const blobs = [freshBlob(4096), freshBlob(4096), freshBlob(4096)];
    const store = new MemoryStore();
    for (const { bytes } of blobs) await store.write(bytes);
    const server = await startRpcServer({ store });
    cleanUps.push(() => server.stop());
    const ask = (initialWindowSize: number, { message }: (typeof blobs)[0]) => {
      const session = connect(server.baseUrl, { settings: { initialWindowSize } });
      cleanUps.push(() => session.destroy());
      const path = '/zako.v1.transport.Transport/Download';
      const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
      const request = create(DownloadRequestSchema, { metadata: { digest: message } });
      stream.end(envelopeOf(toBinary(DownloadRequestSchema, request)));
      return stream;
    };
    const body = async (stream: ClientHttp2Stream) => {
      const pieces: Buffer[] = [];
      for await (const piece of stream) pieces.push(piece);
      return Buffer.concat(pieces);
    };
    const held = ask(100, blobs[0]!);
    await new Promise((resolve) => held.once('response', resolve));
    for (const blob of blobs.slice(1))
      expect((await body(ask(65_535, blob))).subarray(8)).toEqual(Buffer.from(blob.bytes));
    expect((await body(held)).subarray(8)).toEqual(Buffer.from(blobs[0]!.bytes));
  });

  it.each([1, 127, 128, 16_383, 16_384, 262_144, 2_097_152])(
    'writes the head of a message of %i bytes as the encoder does',
    (bytes) => {
      const message = toBinary(DownloadResponseSchema, create(DownloadResponseSchema, { data: new Uint8Array(bytes) }));
      expect(messageHead(bytes)).toEqual(envelopeOf(message).subarray(0, -bytes));
    },
  );
});

describe.each([
  { name: 'the fast path', withFastPath: true },
  { name: 'the general handler', withFastPath: false },
])('messages of $name', ({ withFastPath }) => {
  const budgetBytes = 600_000;

  async function start() {
    const store = new MemoryStore();
    const messageBudget = new ByteBudget(budgetBytes);
    let skippedMilliseconds = 0;
    const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skippedMilliseconds };
    const afterWait = async <T>(outcome: Promise<T>) => {
      await expect.poll(() => messageBudget.waitersCount).toBe(1);
      skippedMilliseconds += budgetWaitMillisecondsMax;
      return outcome;
    };
    const server = await startRpcServer({ store, clock, messageBudget, withFastPath });
    const session = connect(server.baseUrl);
    cleanUps.push(() => server.stop());
    cleanUps.push(() => session.destroy());
    const open = (path: string, headers = {}) => {
      const stream = session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        ...headers,
      });
      stream.on('error', () => {});
      return stream;
    };
    const call = (method: string, message: Uint8Array) => {
      const stream = open(`/cairn.v1.BlobService/${method}`);
      stream.end(envelopeOf(message));
      return status(stream);
    };
    const write = (bytes: number) => {
      const { message, bytes: data } = freshBlob(bytes);
      return call('BatchWrite', encodeWrite({ items: [{ digest: message, data }] }));
    };
    return { store, messageBudget, open, call, write, afterWait, url: server.baseUrl };
  }

  const encodeWrite = (items: MessageInitShape<typeof BatchWriteRequestSchema>) =>
    toBinary(BatchWriteRequestSchema, create(BatchWriteRequestSchema, items));

  it.each(['gRPC', 'Connect', 'a compressed upload'])('wait for the budget, and all complete, in %s', async (kind) => {
    const { store, messageBudget, open, write, url } = await start();
    const [count, bytes] = [9, 120_000];
    const isStored = async () => {
      if (kind === 'gRPC') return (await write(bytes)) === 0;
      const blob = freshBlob(bytes);
      if (kind === 'Connect') {
        const body = encodeWrite({ items: [{ digest: blob.message, data: blob.bytes }] });
        const headers = { 'content-type': 'application/proto' };
        return (await fetch(`${url}/cairn.v1.BlobService/BatchWrite`, { method: 'POST', headers, body })).ok;
      }
      const stream = open('/zako.v1.transport.Transport/Upload', { 'grpc-encoding': 'gzip' });
      for (const message of [metadataMessage(blob.message), chunkMessage(blob.bytes)])
        stream.write(envelopeOf(gzipSync(toBinary(UploadRequestSchema, create(UploadRequestSchema, message))), 1));
      return (await status(stream.end())) === 0;
    };
    messageBudget.take(budgetBytes);
    const storing = Promise.all(Array.from({ length: count }, isStored));
    await expect.poll(() => messageBudget.waitersCount).toBe(count);
    messageBudget.give(budgetBytes);
    expect(await storing).not.toContain(false);
    expect(await store.list({ limit: 100 })).toHaveLength(count);
    await expect.poll(() => messageBudget.takenBytes).toBe(0);
  });

  it('are refused when the budget stays exhausted, and refunded when they end', async () => {
    const { messageBudget, write, afterWait } = await start();
    expect(await write(budgetBytes / 2)).toBe(0);
    await expect.poll(() => messageBudget.takenBytes).toBe(0);
    messageBudget.take(budgetBytes - 1);
    expect(await afterWait(write(budgetBytes / 2))).toBe(Code.ResourceExhausted);
    // Small messages are not charged.
    expect(await write(1000)).toBe(0);
    await expect.poll(() => messageBudget.takenBytes).toBe(budgetBytes - 1);
  });

  it('are charged in streams too, each until its response', async () => {
    const { messageBudget, open, afterWait } = await start();
    const digests = Array.from({ length: 1500 }, () => freshBlob(16).message);
    const request = envelopeOf(
      toBinary(NegotiateBlobsRequestSchema, create(NegotiateBlobsRequestSchema, { blobDigests: digests })),
    );
    const stream = open('/zako.v1.cas.ContentAddressableStorage/NegotiateBlobs');
    let responded = 0;
    stream.on('data', (piece: Buffer) => {
      responded += piece.length;
    });
    for (let i = 1; i <= 4; i++) {
      stream.write(request.subarray(0, 40_000));
      await expect.poll(() => messageBudget.takenBytes).toBeGreaterThan(30_000);
      stream.write(request.subarray(40_000));
      await expect.poll(() => responded).toBe(i * request.length);
      await expect.poll(() => messageBudget.takenBytes).toBe(0);
    }
    messageBudget.take(budgetBytes - 1);
    stream.write(request);
    expect(await afterWait(status(stream))).toBe(Code.ResourceExhausted);
    await expect.poll(() => messageBudget.takenBytes).toBe(budgetBytes - 1);
  });

  it('are charged as responses too', async () => {
    const { store, messageBudget, call, afterWait } = await start();
    const blob = freshBlob(1000);
    await store.write(blob.bytes);
    const request = toBinary(BatchReadRequestSchema, create(BatchReadRequestSchema, { digests: [blob.message] }));
    messageBudget.take(budgetBytes - 999);
    expect(await afterWait(call('BatchRead', request))).toBe(Code.ResourceExhausted);
    messageBudget.give(1);
    expect(await afterWait(call('BatchRead', request))).toBe(0);
    await expect.poll(() => messageBudget.takenBytes).toBe(budgetBytes - 1000);
  });
});
