import { once } from 'node:events';
import { connect } from 'node:http2';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { create, toBinary, toJsonString } from '@bufbuild/protobuf';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MessageSpool } from '../../../src/api/flow/message-spool.js';
import { slowMessageMilliseconds } from '../../../src/api/rpc/call/message-arrival.js';
import { OpenUploads } from '../../../src/api/uploads/open-uploads.js';
import { UploadRouter } from '../../../src/api/uploads/upload-router.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { envelopeOf } from '../../../src/base/network/envelope.js';
import { systemRandom } from '../../../src/base/random.js';
import { mib } from '../../../src/base/units.js';
import { BatchReadRequestSchema, UploadPartRequestSchema } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { UploadRequestSchema } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import type { FileSystem, OpenFile } from '../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { chunkMessage, freshBlob, metadataMessage } from '../../conformance/wire-blobs.js';
import { openCall } from '../../support/protocols/web-socket-call.js';
import { serve } from '../../support/servers/served.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';
import { startRpcServer } from '../rpc/rpc-server.js';

const blob = freshBlob(300_000);
const part = (fields: object) => toBinary(UploadPartRequestSchema, create(UploadPartRequestSchema, fields));
const whole = { digest: blob.message, data: blob.bytes };
const streamed = [
  metadataMessage(blob.message),
  ...[0, 200_000].map((at) => chunkMessage(blob.bytes.subarray(at, at + 200_000))),
];
const requests = [
  { name: 'Connect', type: 'proto', body: part(whole) },
  {
    name: 'JSON',
    type: 'json',
    body: Buffer.from(toJsonString(UploadPartRequestSchema, create(UploadPartRequestSchema, whole))),
  },
  {
    name: 'gRPC-Web, with the data first',
    type: 'grpc-web',
    body: envelopeOf(Buffer.concat([part({ data: blob.bytes }), part({ digest: blob.message })])),
  },
  {
    name: 'a compressed stream',
    type: 'grpc',
    headers: { ':path': '/zako.v1.transport.Transport/Upload', 'grpc-encoding': 'gzip' },
    body: Buffer.concat(
      streamed.map((each) => envelopeOf(gzipSync(toBinary(UploadRequestSchema, create(UploadRequestSchema, each))), 1)),
    ),
  },
];
const firstBytes = 100_000;

async function start(withFastPath: boolean, budgetBytes = mib, freeBytes = 1000 * mib) {
  const [clock, budget, directory] = [new ManualClock(), new ByteBudget(budgetBytes), await testDirectory()];
  await nodeFileSystem.makeDirectory(join(directory, 'temp'));
  const files = new Set<OpenFile>();
  const fs: FileSystem = {
    ...nodeFileSystem,
    space: async () => ({ freeBytes, totalBytes: freeBytes }),
    async create(path) {
      const file = await nodeFileSystem.create(path);
      const close = file.close.bind(file);
      file.close = () => close().then(() => void files.delete(file));
      files.add(file);
      return file;
    },
  };
  const spool = new MessageSpool({ fs, random: systemRandom, clock, budget, directory });
  const all = new UploadRouter({ list: () => [], uploadsOf: () => own }, clock);
  const own: OpenUploads = new OpenUploads(clock, 0, all);
  const server = await startRpcServer({ withFastPath, clock, spool, messageBudget: budget, uploads: { own, all } });
  const session = connect(server.baseUrl);
  onTestFinished(async () => {
    session.destroy();
    await server.stop();
    await expect.poll(async () => [files.size, budget.takenBytes, await own.partSenders()]).toEqual([0, 0, []]);
    expect(await fs.list(join(directory, 'temp'))).toEqual([]);
  });
  const open = (type: string, headers = {}) =>
    session
      .request({
        ':method': 'POST',
        ':path': '/cairn.v1.BlobService/UploadPart',
        'content-type': `application/${type}`,
        ...headers,
      })
      .on('error', () => {});
  /** Sends the start of a request, and lets it become slow. */
  const begin = async ({ type, headers, body } = requests[0]!) => {
    const stream = open(type, headers);
    stream.write(body.subarray(0, firstBytes));
    await expect.poll(() => budget.takenBytes).toBeGreaterThan(0.9 * firstBytes);
    clock.advance(slowMessageMilliseconds);
    return { stream, finish: async () => `${Buffer.concat(await stream.end(body.subarray(firstBytes)).toArray())}` };
  };
  const spooled = () => expect.poll(() => [files.size, budget.takenBytes]).toEqual([1, 0]);
  const storedCount = async () => (await server.deps.store.usage()).blobs;
  return { server, clock, budget, spool, files, own, open, begin, spooled, storedCount };
}

describe.each([true, false])('a slow request (fast path: %s)', (withFastPath) => {
  it.each(requests)('holds no budget, and arrives whole: $name', async (request) => {
    const { begin, spooled, storedCount } = await start(withFastPath);
    const { finish } = await begin(request);
    await spooled();
    await finish();
    expect(await storedCount()).toBe(1);
  });

  it('announces its part, and leaves nothing if it is cut off', async () => {
    const { begin, spooled, storedCount, files, own } = await start(withFastPath);
    const { stream } = await begin();
    await spooled();
    expect(await own.partSenders()).toMatchObject([{ ageMilliseconds: slowMessageMilliseconds }]);
    stream.destroy(new Error('cut'));
    await expect.poll(() => files.size).toBe(0);
    expect(await storedCount()).toBe(0);
  });

  it('fails if the disk damages it', async () => {
    const { begin, spooled, files } = await start(withFastPath);
    const { finish } = await begin();
    await spooled();
    await [...files][0]!.write([new Uint8Array(10)], 1000);
    expect(JSON.parse(await finish()).code).toBe('internal');
  });

  it.each([
    { name: 'the budget has room', budgetBytes: 100 * mib, freeBytes: undefined, created: [] },
    { name: 'the disk has none', budgetBytes: mib, freeBytes: mib, created: [undefined] },
  ])('stays in memory if $name', async ({ budgetBytes, freeBytes, created }) => {
    const { begin, spool, storedCount } = await start(withFastPath, budgetBytes, freeBytes);
    const creating = vi.spyOn(spool, 'create');
    await (await begin()).finish();
    expect(await Promise.all(creating.mock.results.map(({ value }) => value))).toEqual(created);
    expect(await storedCount()).toBe(1);
  });
});

describe('a slow message over WebSocket', () => {
  async function beginSpooled() {
    const started = await start(true, 2 * mib);
    const call = await openCall(`${started.server.baseUrl}/zako.v1.transport.Transport/Upload`);
    const { webSocket } = call;
    onTestFinished(() => webSocket.terminate());
    const [metadata, slow, last] = streamed.map((each) =>
      toBinary(UploadRequestSchema, create(UploadRequestSchema, each)),
    );
    call.sendHeaders();
    call.sendRequest(metadata!);
    webSocket.send(Buffer.concat([Buffer.from('B'), slow!.subarray(0, -10)]), { fin: false });
    webSocket.ping();
    await once(webSocket, 'pong');
    await started.spooled();
    const finish = () => {
      webSocket.send(slow!.subarray(-10));
      call.sendRequest(last!);
      webSocket.send('C');
      return call.outcome();
    };
    return { webSocket, finish, ...started };
  }

  it('holds no budget, and arrives whole', async () => {
    const { finish, storedCount } = await beginSpooled();
    expect([await finish(), await storedCount()]).toEqual(['ok', 1]);
  });

  it('fails if the disk damages it', async () => {
    const { finish, files } = await beginSpooled();
    await [...files][0]!.write([new Uint8Array(10)], 1000);
    expect(await finish()).toBe('Internal');
  });

  it.each(['close', 'terminate'] as const)('leaves nothing after %s', async (cut) => {
    const { webSocket, files } = await beginSpooled();
    webSocket[cut]();
    await expect.poll(() => files.size).toBe(0);
  });
});

it('takes one quarter of the free space for all threads, and shows its size', async () => {
  const freeBytes = 16 * 300_000;
  const directory = await testDirectory();
  await nodeFileSystem.makeDirectory(join(directory, 'temp'));
  const fs = { ...nodeFileSystem, space: async () => ({ freeBytes, totalBytes: freeBytes }) };
  const deps = { fs, directory, random: systemRandom, clock: new ManualClock(), budget: new ByteBudget(mib) };
  const reservedKib = new Int32Array(1);
  const create = () => new MessageSpool({ ...deps, reservedKib }).create(500_000);
  const files = [await create(), await create(), await create()];
  expect(files.map((file) => file !== undefined)).toEqual([true, true, false]);
  for (const file of files) file?.close();
  await expect.poll(() => reservedKib[0]).toBe(0);

  const { server, url } = await serve(undefined, {
    data: join(directory, 'data'),
    workers: 1,
    messageBudgetBytes: mib,
  });
  const session = connect(url);
  onTestFinished(() => server.close());
  onTestFinished(() => void session.destroy());
  const spooledBytes = async () =>
    Number(/^cairn_message_spool_bytes (\d+)/m.exec(await (await fetch(`${url}/metrics`)).text())![1]);
  const { body } = requests[0]!;
  const headers = { 'content-type': 'application/proto', 'content-length': body.length };
  const stream = session.request({ ':method': 'POST', ':path': '/cairn.v1.BlobService/UploadPart', ...headers });
  stream.write(body.subarray(0, firstBytes));
  await expect.poll(spooledBytes).toBeGreaterThan(firstBytes);
  await stream.end(body.subarray(firstBytes)).toArray();
  await expect.poll(spooledBytes).toBe(0);
});

it('loads a crowd of requests in turn, and passes over one whose call does not end', async () => {
  const { spool, clock } = await start(true);
  const files = await Promise.all(
    [0, 1, 2].map(async () => Object.assign((await spool.create(0))!, { length: 16 * mib })),
  );
  let loadedCount = 0;
  for (const file of files) void spool.inTurn(file, async () => loadedCount++);
  for (const [index, step] of [() => {}, () => files.shift()!.close(), () => clock.advance(60_000)].entries()) {
    step();
    await settle();
    expect(loadedCount).toBe(index + 1);
  }
  for (const file of files) file.close();
});

it.each(['proto', 'json', 'grpc-web'])('sends a slow reader the same response from a file, in %s', async (type) => {
  const { server, budget, open, spooled } = await start(true);
  await server.deps.store.write(blob.bytes);
  const request = create(BatchReadRequestSchema, { digests: [blob.message] });
  const proto = toBinary(BatchReadRequestSchema, request);
  const body = { proto, json: toJsonString(BatchReadRequestSchema, request) }[type] ?? envelopeOf(proto);
  const read = () => open(type, { ':path': '/cairn.v1.BlobService/BatchRead' }).end(body);
  const fromMemory = Buffer.concat(await read().toArray());
  for (const isCanceled of [false, true]) {
    budget.take(mib / 4);
    const stream = read();
    await once(stream, 'response');
    budget.give(mib / 4);
    await spooled();
    if (!isCanceled) expect(Buffer.concat(await stream.toArray()).equals(fromMemory)).toBe(true);
  }
});
