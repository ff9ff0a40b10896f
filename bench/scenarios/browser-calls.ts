// What the calls of a page cost the server, beside the same jobs by gRPC or plain HTTP. Part of `rpc-protocols`.

import { randomBytes, randomFillSync } from 'node:crypto';
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { create, type DescMethod, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { WebSocket } from 'ws';
import { type Digest, hashHex, toDigest, toHash } from '../../src/base/digest.js';
import { envelopeHeadBytes } from '../../src/base/network/envelope.js';
import { kib, mib } from '../../src/base/units.js';
import { encodeChunk, encodePart, encodeUpload } from '../../src/client/transport/message.js';
import { FileService } from '../../src/gen/cairn/v1/file_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { concurrently, type Effort, type Measurement, measure } from '../harness.js';
import { envelope, exchange, grpcHeaders, openSession } from '../http2-client.js';
import { residentMib } from '../processes.js';
import { formatNumber } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn } from '../secured-cairn.js';

const uploadPath = '/zako.v1.transport.Transport/Upload';
const partBytes = 4 * mib;
const width = 16;
const stalledMibMax = 300;

/** `scale` is 1, or less for a quick run. */
export async function browserCalls(directory: string, scale: number, effort: Effort): Promise<string[]> {
  const stalledCount = Math.ceil(scale * 200);
  // These get a new server, because they would reuse the memory of earlier uploads.
  const addedMib = await withServer(join(directory, 'stalled'), (client) =>
    stalledUploads(client, stalledCount, scale * 5000),
  );
  const rows = await withServer(join(directory, 'calls'), async (client) => [
    ...(await largeUploads(client, Math.max(5, Math.ceil(scale * 256)), effort)),
    ...(await smallFiles(client, Math.ceil(scale * 5000), effort)),
  ]);
  return [
    '### The calls of a page',
    '',
    'Streams have messages of 1 MiB, and unary parts have 4 MiB. Unary calls and `ReadFile` use binary gRPC-Web. They and `/files` ' +
      `use HTTP/1.1, with ${width} connections for the small files.`,
    '',
    "| the server's CPU time | baseline | its time | this time | ratio | budget |",
    '|---|---|---:|---:|---:|---|',
    ...rows,
    '',
    `${stalledCount} WebSocket uploads that stall in their fifth message add ${formatNumber(addedMib)} MiB of resident memory ` +
      `(budget: ${budgetOf(addedMib, stalledMibMax)}).`,
    '',
  ];
}

async function withServer<T>(directory: string, use: (client: PageClient) => Promise<T>): Promise<T> {
  const server = await spawnSecuredCairn(directory, [], 'read,write,delete');
  const client = new PageClient(server);
  try {
    return await use(client);
  } finally {
    client.close();
    await server.close();
  }
}

export function budgetOf(value: number, valueMax: number): string {
  return `≤ ${valueMax}${value > valueMax ? ' **missed**' : ''}`;
}

function rowOf(baseline: Measurement, { subject, microseconds }: Measurement, ratioMax: number): string {
  const ratio = microseconds / baseline.microseconds;
  const times = [baseline.microseconds, microseconds].map(formatNumber);
  return `| ${[subject.name, baseline.subject.name, ...times, ratio.toFixed(2), budgetOf(ratio, ratioMax)].join(' | ')} |`;
}

async function largeUploads(client: PageClient, mebibytes: number, effort: Effort): Promise<string[]> {
  const { server } = client;
  const content = randomBytes(mebibytes * mib);
  let digest: Digest;
  let isStored = false;
  const subjectOf = (name: string, upload: () => Promise<unknown>) => ({
    name,
    server,
    async prepare() {
      if (isStored) await client.http('DELETE', `/blobs/${hashHex(digest.hash)}`);
      digest = digestBlob(randomFillSync(content, 0, 16));
    },
    async run() {
      await upload();
      await client.http('HEAD', `/blobs/${hashHex(digest.hash)}`);
      isStored = true;
      return mebibytes;
    },
  });
  const subjects = [
    subjectOf("gRPC's `Upload`", async () => {
      const session = await openSession(server.url);
      await exchange(session, { ...grpcHeaders(uploadPath), ...server.headers }, uploadEnvelopes(digest, content));
      session.close();
    }),
    subjectOf(`${mebibytes} MiB by WebSocket, µs per MiB`, async () => {
      const socket = await client.openUpload();
      const closed = once(socket, 'close');
      for (const each of uploadEnvelopes(digest, content))
        await new Promise((sent) => socket.send(bodyMessage(each), sent));
      socket.send('C');
      await closed;
    }),
    subjectOf(`${mebibytes} MiB by \`UploadPart\`, µs per MiB`, async () => {
      for (let at = 0; at < content.length; at += partBytes)
        await client.grpcWeb(
          '/cairn.v1.BlobService/UploadPart',
          encodePart(digest, 0, at, content.subarray(at, at + partBytes)),
        );
    }),
  ];
  const [baseline, ...others] = await measure({ subjects }, effort);
  return others.map((each) => rowOf(baseline!, each, 2));
}

async function smallFiles(client: PageClient, count: number, effort: Effort): Promise<string[]> {
  let writtenCount = 0;
  const content = () => randomBytes(4 * kib);
  const subjectOf = (name: string, call: (index: number) => Promise<void>) => ({
    name,
    server: client.server,
    run: () => concurrently(width, count, call).then(() => count),
  });
  const { writeFile, readFile } = FileService.method;
  const writes = [
    subjectOf('`PUT /files`', () => client.http('PUT', `/files/${writtenCount++}`, content())),
    subjectOf('4 KiB by `WriteFile`, µs', () => client.call(writeFile, { name: `${writtenCount++}`, data: content() })),
  ];
  const reads = [
    subjectOf('`GET /files`', (index) => client.http('GET', `/files/${index}`)),
    subjectOf('4 KiB by `ReadFile`, µs', (index) => client.call(readFile, { name: `${index}` })),
  ];
  const rows: string[] = [];
  for (const subjects of [writes, reads]) {
    const [baseline, own] = await measure({ subjects }, effort);
    rows.push(rowOf(baseline!, own!, 1.5));
  }
  return rows;
}

/** Returns the MiB that they add. */
async function stalledUploads(client: PageClient, count: number, settleMilliseconds: number): Promise<number> {
  const before = await residentMib(client.server);
  const chunk = bodyMessage(encodeChunk(randomBytes(mib)));
  const sockets: WebSocket[] = [];
  await concurrently(width, count, async () => {
    const socket = await client.openUpload();
    sockets.push(socket);
    socket.send(bodyMessage(encodeUpload(toDigest(toHash(randomBytes(32)), 16 * mib), {})));
    for (let sent = 0; sent < 4; sent++) socket.send(chunk);
    // The server stops reading while its memory is scarce.
    const sent = new Promise((resolve) => socket.send(chunk.subarray(0, mib / 2), { fin: false }, resolve));
    await Promise.race([sent, sleep(settleMilliseconds / 5)]);
  });
  await sleep(settleMilliseconds);
  const addedMib = (await residentMib(client.server)) - before;
  const endedCount = sockets.filter(({ readyState }) => readyState !== WebSocket.OPEN).length;
  for (const socket of sockets) socket.terminate();
  if (endedCount > 0) throw new Error(`the server ended ${endedCount} stalled uploads`);
  return addedMib;
}

function* uploadEnvelopes(digest: Digest, content: Uint8Array): Generator<Uint8Array> {
  yield encodeUpload(digest, {});
  for (let at = 0; at < content.length; at += mib) yield encodeChunk(content.subarray(at, at + mib));
}

/** Over WebSocket, a marker replaces the head of the envelope. */
function bodyMessage(enveloped: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from('B'), enveloped.subarray(envelopeHeadBytes)]);
}

/** Its calls throw unless they succeed. */
class PageClient {
  readonly #agent = new Agent({ keepAlive: true });

  constructor(readonly server: SecuredCairn) {}

  async http(method: string, path: string, body?: Uint8Array): Promise<void> {
    await this.#send(method, path, body, {});
  }

  async grpcWeb(path: string, body: Uint8Array): Promise<void> {
    const response = await this.#send('POST', path, body, { 'content-type': 'application/grpc-web+proto' });
    if (!response.includes('grpc-status: 0')) throw new Error(`${path}: ${response}`);
  }

  call<M extends DescMethod>({ parent, name, input }: M, message: MessageInitShape<M['input']>): Promise<void> {
    return this.grpcWeb(`/${parent.typeName}/${name}`, envelope(toBinary(input, create(input, message))));
  }

  async openUpload(): Promise<WebSocket> {
    const socket = new WebSocket(this.server.url + uploadPath, 'connectrpc.1+proto');
    await once(socket, 'open');
    socket.send(`M${JSON.stringify(Object.entries(this.server.headers))}`);
    return socket;
  }

  close(): void {
    this.#agent.destroy();
  }

  async #send(method: string, path: string, body: Uint8Array | undefined, headers: object): Promise<Buffer> {
    const options = { method, agent: this.#agent, headers: { ...this.server.headers, ...headers } };
    const [response] = (await once(request(this.server.url + path, options).end(body), 'response')) as [
      IncomingMessage,
    ];
    if (response.statusCode! >= 300) throw new Error(`${method} ${path}: ${response.statusCode}`);
    return Buffer.concat(await response.toArray());
  }
}
