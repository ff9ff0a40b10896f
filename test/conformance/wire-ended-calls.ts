// Calls that end midway, and features that the server declines.

import { connect as connectHttp2 } from 'node:http2';
import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { chunkMessage, freshBlob, metadataMessage, uploadMessages } from './wire-blobs.js';
import type { WireCaller } from './wire-caller.js';

const mib = 1024 * 1024;

export function endedCallsSuite(caller: () => WireCaller): void {
  it('never compresses a response, even if the client accepts it', async () => {
    const response = await fetch(`${caller().baseUrl}/cairn.v1.BlobService/List`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'accept-encoding': 'gzip' },
      body: '{}',
    });
    expect(response.status).toBe(200);
    expect(response.headers.get('content-encoding')).toBeNull();
  });

  it('stores nothing of an interrupted upload', async () => {
    const blob = freshBlob(2 * mib);
    const abort = new AbortController();
    const messages = (async function* () {
      yield metadataMessage(blob.message);
      yield chunkMessage(blob.bytes.subarray(0, mib));
      setTimeout(() => abort.abort(), 20);
      await new Promise(() => {});
    })();
    await expect(caller().transport.upload(messages, { signal: abort.signal })).rejects.toMatchObject({
      code: Code.Canceled,
    });
    expect((await caller().blobs.findMissing({ digests: [blob.message] })).missing).toHaveLength(1);
    await caller().transport.upload(uploadMessages(blob));
  });

  it('ends a call at its deadline', async () => {
    const stalled = (async function* () {
      yield metadataMessage(freshBlob(100).message);
      await new Promise(() => {});
    })();
    const call = caller().transport.upload(stalled, { timeoutMs: 200 });
    await expect(call).rejects.toMatchObject({ code: Code.DeadlineExceeded });
  });

  it('responds early to an upload that is still being sent, and keeps the connection usable', async () => {
    const blob = freshBlob(100_000);
    await caller().transport.upload(uploadMessages(blob));
    const session = connectHttp2(caller().baseUrl);
    const stream = session.request({
      ':method': 'POST',
      ':path': '/zako.v1.transport.Transport/Upload',
      'content-type': 'application/grpc+proto',
      te: 'trailers',
    });
    const digest = Buffer.concat([Buffer.from([0x08, ...varint(100_000), 0x12, 32]), blob.digest.hash]);
    const resource = Buffer.concat([Buffer.from([0x0a, digest.length]), digest]);
    const message = Buffer.concat([Buffer.from([0x0a, resource.length]), resource]);
    stream.write(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]));
    const trailers = await new Promise<Record<string, unknown>>((resolve, reject) => {
      stream.on('error', reject);
      stream.on('trailers', resolve);
      stream.on('response', (headers) => {
        if (headers['grpc-status'] !== undefined) resolve(headers);
      });
      stream.resume();
    });
    expect(trailers['grpc-status']).toBe(String(Code.AlreadyExists));
    stream.end(Buffer.alloc(10));
    await new Promise<void>((resolve, reject) => session.ping((error) => (error ? reject(error) : resolve())));
    session.close();
  });
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [(value & 127) | 128, ...varint(value >>> 7)];
}
