// Interrupted ByteStream uploads, on each path that serves them. With workers, each new connection goes to another thread.

import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { gatewayLimits } from '../../../../src/base/limits/gateway.js';
import { ByteStream } from '../../../../src/gen/google/bytestream/bytestream_pb.js';
import { compress } from '../../../../src/lib/zstd/zstd.js';
import { type Served, serve } from '../../../support/servers/served.js';

const size = gatewayLimits.resumableBlobBytesMin + 12_345;
const half = 2 ** 21;
const pieceBytes = 2 ** 18;

function newUpload(form = 'blobs', length = size) {
  const blob = randomBytes(length);
  const path = `${createHash('sha256').update(blob).digest('hex')}/${length}`;
  return { blob, readName: `blobs/${path}`, resourceName: `uploads/${randomUUID()}/${form}/${path}` };
}

/** `ending` is what the client does after the data. */
async function* requests(resourceName: string, start: number, data: Uint8Array, ending: 'finish' | 'close' | 'stall') {
  for (let at = 0; at < data.length; at += pieceBytes) {
    const finishWrite = ending === 'finish' && at + pieceBytes >= data.length;
    const piece = data.subarray(at, at + pieceBytes);
    yield { ...(at === 0 && { resourceName }), writeOffset: BigInt(start + at), finishWrite, data: piece };
  }
  if (ending === 'stall') await new Promise(() => {});
}

describe.each([
  { name: 'with workers', settings: { workers: 2 } },
  { name: 'in the main thread', settings: { workers: 0 } },
  { name: 'without the fast path', settings: { workers: 0, fastPath: false } },
])('$name', ({ settings }) => {
  let data: string;
  let served: Served;
  const sessions: Http2SessionManager[] = [];
  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'cairn-resume-'));
    served = await serve(undefined, { data, gateways: ['bazel'], ...settings });
  });
  afterAll(async () => {
    for (const session of sessions) session.abort();
    // This would hang if an open upload kept the store from closing.
    await served.server.close();
    expect(await readdir(join(data, 'temp'))).toEqual([]);
    await rm(data, { recursive: true });
  });

  function connect() {
    const sessionManager = new Http2SessionManager(served.url);
    sessions.push(sessionManager);
    return createClient(ByteStream, createGrpcTransport({ baseUrl: served.url, sessionManager }));
  }

  async function read(resourceName: string): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    for await (const piece of connect().read({ resourceName })) pieces.push(piece.data);
    return Buffer.concat(pieces);
  }

  /** Sends the bytes and stalls. Returns the call, and a client on a second connection. */
  async function stalledAfter(resourceName: string, sent: Uint8Array, signal?: AbortSignal) {
    const stalled = connect().write(requests(resourceName, 0, sent, 'stall'), { ...(signal && { signal }) });
    stalled.catch(() => {});
    await expect.poll(async () => (await readdir(join(data, 'temp'))).length).toBeGreaterThan(0);
    const client = connect();
    await expect
      .poll(() => client.queryWriteStatus({ resourceName }))
      .toMatchObject({ committedSize: BigInt(half), complete: false });
    return client;
  }

  it('resumes a canceled upload on a new connection', async () => {
    const { blob, resourceName, readName } = newUpload();
    const cancel = new AbortController();
    const client = await stalledAfter(resourceName, blob.subarray(0, half), cancel.signal);
    cancel.abort();
    await expect(read(readName)).rejects.toMatchObject({ code: Code.NotFound });
    const resumed = await client.write(requests(resourceName, half, blob.subarray(half), 'finish'));
    expect(resumed.committedSize).toBe(BigInt(size));
    expect(blob.equals(await read(readName))).toBe(true);
    expect(await client.queryWriteStatus({ resourceName })).toMatchObject({
      committedSize: BigInt(size),
      complete: true,
    });
  });

  it('resumes at an earlier offset while the first call is still open', async () => {
    const { blob, resourceName, readName } = newUpload();
    const client = await stalledAfter(resourceName, blob.subarray(0, half));
    await client.write(requests(resourceName, 1000, blob.subarray(1000), 'finish'));
    expect(blob.equals(await read(readName))).toBe(true);
  });

  it('resumes a compressed upload at an offset of the uncompressed blob', async () => {
    const { blob, resourceName, readName } = newUpload('compressed-blobs/zstd');
    const first = await connect().write(requests(resourceName, 0, compress(blob.subarray(0, half), 1), 'close'));
    expect(first.committedSize).toBe(BigInt(half));
    const rest = compress(blob.subarray(half), 1);
    expect((await connect().write(requests(resourceName, half, rest, 'finish'))).committedSize).toBe(-1n);
    expect(blob.equals(await read(readName))).toBe(true);
  });

  it('refuses a gap and wrong bytes, and then takes the upload from its start', async () => {
    const { blob, resourceName, readName } = newUpload();
    const client = connect();
    await client.write(requests(resourceName, 0, blob.subarray(0, half), 'close'));
    await expect(client.write(requests(resourceName, half + 1, blob.subarray(half + 1), 'finish'))).rejects.toThrow(
      `the server has only ${half} bytes`,
    );
    await expect(client.write(requests(resourceName, half, randomBytes(size - half), 'finish'))).rejects.toThrow(
      'content hashes to sha256:',
    );
    expect(await client.queryWriteStatus({ resourceName })).toMatchObject({ committedSize: 0n, complete: false });
    await client.write(requests(resourceName, 0, blob, 'finish'));
    expect(blob.equals(await read(readName))).toBe(true);
  });

  it('refuses a wrong offset, another name, and data after the end', async () => {
    const { blob, resourceName, readName } = newUpload('blobs', 3000);
    const first = { resourceName, data: blob.subarray(0, 1000) };
    const second = { writeOffset: 1000n, finishWrite: true, data: blob.subarray(1000) };
    const write = (...messages: object[]) =>
      connect().write(
        (async function* () {
          yield* messages;
        })(),
      );
    await expect(write(first, { ...second, writeOffset: 999n })).rejects.toThrow('is 999, but must be 1000');
    await expect(write(first, { ...second, resourceName: `x/${resourceName}` })).rejects.toThrow('same resource name');
    await expect(write({ ...first, finishWrite: true }, second)).rejects.toThrow('follows the one with finish_write');
    await expect(read(readName)).rejects.toMatchObject({ code: Code.NotFound });
    await write(first, { ...second, resourceName });
    expect(blob.equals(await read(readName))).toBe(true);
  });

  it('leaves an upload open when the server stops', async () => {
    const { blob, resourceName } = newUpload();
    await connect().write(requests(resourceName, 0, blob.subarray(0, half), 'close'));
    expect(await readdir(join(data, 'temp'))).toHaveLength(1);
  });
});
