// One call of every kind that its client can keep open: by sending a part of its request, by waiting for events, or by not reading.

import { hash, randomBytes } from 'node:crypto';
import { type EventEmitter, once } from 'node:events';
import { request } from 'node:http';
import { type ClientHttp2Session, connect } from 'node:http2';
import { createConnection } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { create, type DescMethod, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { s3KeysOf } from '../../../src/api/auth/s3-keys.js';
import { encodeHeader } from '../../../src/api/lmof/header.js';
import { messageTypes } from '../../../src/api/lmof/message-types.js';
import { hashHex } from '../../../src/base/digest.js';
import { envelopeOf } from '../../../src/base/network/envelope.js';
import { mib } from '../../../src/base/units.js';
import { DownloadRequestSchema } from '../../../src/gen/cairn/lmof/v2/lmof_pb.js';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { DeltaService } from '../../../src/gen/cairn/v1/delta_service_pb.js';
import { EventService } from '../../../src/gen/cairn/v1/event_service_pb.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { StreamService } from '../../../src/gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { ContentAddressableStorage } from '../../../src/gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { LmofClient } from '../protocols/lmof-client.js';
import { formHeaders } from '../protocols/multipart.js';
import { S3Client, type S3Request } from '../protocols/s3-client.js';
import { openCall } from '../protocols/web-socket-call.js';
import { created } from './named-operations.js';
import { ruleOf } from './permission-table.js';
import type { TeamCaller } from './teams.js';

/** More than the buffers of a loopback connection hold. */
const large = randomBytes(12 * mib);
const blob = digestBlob(large).hash;
const oid = hash('sha256', large);

/** Stores what the calls read in the namespace `web`, and resolves to the file's id. */
export async function storeLargeContent(root: TeamCaller): Promise<string> {
  for (const path of ['/cache/web/key', `/lfs/web/objects/${oid}`]) await created(root.http(`PUT ${path}`, large));
  const fileId = await created(root.http('PUT /files/web/big', large), 'file_id');
  await created(root.http('POST /api/v1/folders/snapshot', { prefix: 'web/', tree_name: 'web/tree' }));
  await created(root.http('POST /streams/web/live', 'first'));
  return fileId;
}

/** Each method resolves when the server has admitted its calls. */
export class LongCalls {
  /** By kind, for the gRPC calls that read their responses: the status and the `cairn-error`, once they have come. */
  readonly statuses = new Map<string, string | undefined>();
  /** By kind: whether the call is still open. */
  readonly #checks = new Map<string, () => boolean | Promise<boolean>>();
  /** The paused downloads, by kind. */
  readonly #bodies = new Map<string, Readable>();
  readonly #sockets: { destroy(): unknown }[] = [];
  readonly #headers: Record<string, string>;
  readonly #session: ClientHttp2Session;

  constructor(private readonly caller: TeamCaller) {
    this.#headers = caller.token ? { authorization: `Bearer ${caller.token}` } : {};
    this.#session = connect(caller.url).on('error', () => {});
    this.#sockets.push(this.#session);
  }

  get kinds(): string[] {
    return [...this.#checks.keys()];
  }

  /** The kinds of calls that are still open. */
  async open(): Promise<string[]> {
    const open: string[] = [];
    for (const [kind, isOpen] of this.#checks) if (await isOpen()) open.push(kind);
    return open;
  }

  /** Like `open`, but reads the downloads to their end: a worker ends a forwarded response only after its buffered bytes. */
  async served(): Promise<string[]> {
    const served: string[] = [];
    for (const kind of await this.open()) {
      const body = this.#bodies.get(kind);
      if (body === undefined || (await hasAllContent(body).catch(() => false))) served.push(kind);
    }
    return served;
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async readNames(fileId: string): Promise<void> {
    for (const path of [
      '/files/web/big',
      `/api/v1/files/${fileId}`,
      '/api/v1/folders/archive?prefix=web/',
      '/trees/@web%2Ftree/big',
      '/trees/@web%2Ftree.tar',
      '/cache/web/key',
      `/lfs/web/objects/${oid}`,
    ])
      await this.download(`GET ${path}`);
    await this.download('GET /files/web/big', { range: 'bytes=0-' });
    await this.download(
      'POST /api/v1/files/batch/download',
      { 'content-type': 'application/json' },
      JSON.stringify({ file_ids: [fileId] }),
    );
    const { readFile } = FileService.method;
    await this.download(
      `POST /${ruleOf(readFile)}`,
      { 'content-type': 'application/connect+proto' },
      messageOf(readFile, { name: 'web/big' }),
    );
    await this.downloadNames();
    for (const key of ['files/web/big', 'trees/web/tree@latest/big']) await this.#downloadS3(key);
    await this.#follow(StreamService.method.subscribe, { streamKey: 'web/live' });
    const [live] = await once(this.#request('GET /streams/web/live').end(), 'response');
    this.#addOpen('GET /streams', live.resume());
    const lmof = await this.#lmof();
    // A listener of `readable` keeps the socket paused.
    lmof.stream.removeAllListeners('data').on('readable', () => {});
    lmof.sendMessage('DOWNLOAD', 2n, DownloadRequestSchema, { fileId });
    await once(lmof.stream, 'readable');
    this.#addPaused('LMOF DOWNLOAD', lmof.stream, lmof.stream);
  }

  /** The downloads that need credentials. */
  async readLinks(): Promise<void> {
    const access = await this.caller.client.access();
    const pathOf = async (target: Parameters<typeof access.createLink>[0]) =>
      new URL((await access.createLink(target)).url).pathname;
    await this.download(`GET ${await pathOf({ file: 'web/big' })}`, { range: 'bytes=0-' });
    await this.download(`GET ${await pathOf({ tree: 'web/tree' })}big`);
    await this.download('POST /save', {}, `path=/files/web/big&name=big&token=${this.caller.token}`);
  }

  watchEvents(): Promise<void> {
    return this.#follow(EventService.method.watchEvents, {});
  }

  async writeNames(name: string): Promise<void> {
    const session = () =>
      created(this.caller.http('POST /api/v1/uploads', { file_name: name, file_size: mib }), 'upload_id');
    const link = await (await this.caller.client.access()).createLink({ uploadFile: name, bytesMax: mib });
    for (const path of [
      `/files/${name}`,
      `/streams/${name}`,
      `/cache/${name}`,
      `/api/v1/uploads/${await session()}?offset=0`,
      new URL(link.url).pathname,
    ])
      await this.upload(`PUT ${path}`);
    await this.upload('POST /api/v1/files', formHeaders);
    await this.upload(`PATCH /api/v1/tus/${await session()}`, {
      'tus-resumable': '1.0.0',
      'upload-offset': '0',
      'content-type': 'application/offset+octet-stream',
    });
    await this.upload(`POST /${ruleOf(FileService.method.writeFile)}`, { 'content-type': 'application/proto' });
    await this.#uploadS3(name);

    const { stream } = await this.#lmof();
    stream.write(encodeHeader({ version: 1, type: messageTypes.UPLOAD_REQUEST, length: 99n, requestId: 2n }));
    this.#addOpen('LMOF UPLOAD', stream);

    const { publish } = StreamService.method;
    const call = await openCall(`${this.caller.url}/${ruleOf(publish)}`);
    this.#sockets.push({ destroy: () => call.webSocket.terminate() });
    call.sendHeaders(this.#headers);
    call.sendRequest(toBinary(publish.input, create(publish.input, { streamKey: `${name}/socket` })));
    await call.responses().next();
    this.#addOpen('Publish over WebSocket', call.webSocket);
  }

  async downloadNames(): Promise<void> {
    await this.#downloadRpc(FileService.method.readFile, { name: 'web/big' });
    await this.#downloadRpc(TierService.method.readValue, {
      keys: [{ namespace: 'http/web', key: 'key' }],
      end: BigInt(large.length),
    });
  }

  downloadBlob(): Promise<void> {
    return this.#downloadRpc(Transport.method.download, {
      metadata: { digest: { blake3: blob, sizeBytes: BigInt(large.length) } },
    });
  }

  /** The calls that need no right to a name. */
  async useBlobs(): Promise<void> {
    await this.downloadBlob();
    await this.download(`GET /blobs/${hashHex(blob)}`);
    await this.#downloadRpc(BlobService.method.readSlice, { hash: blob });
    await this.#downloadRpc(ByteStream.method.read, { resourceName: `blobs/${oid}/${large.length}` });
    await this.#downloadRpc(DeltaService.method.readRanges, {
      content: { kind: { case: 'blob', value: blob } },
      ranges: [{ length: BigInt(large.length) }],
    });
    await this.#follow(ContentAddressableStorage.method.negotiateBlobs, {});
    await this.upload('POST /blobs');
    this.#addOpen('an idle LMOF connection', (await this.#lmof()).stream);
  }

  /** Sends the start of the method's first message. */
  async beginRequest(method: DescMethod): Promise<void> {
    const stream = this.#rpc(method, { expect: '100-continue' });
    await once(stream, 'continue');
    stream.write(Uint8Array.of(0, 0, 0, 0, 9));
    this.#addRpc(`the request of ${ruleOf(method)}`, stream.resume());
  }

  /** Sends the start of a body. */
  async upload(line: string, headers = {}): Promise<void> {
    const call = this.#request(line, { 'content-length': mib, expect: '100-continue', ...headers });
    await once(call, 'continue');
    call.write('--');
    this.#addOpen(line, call);
  }

  async download(line: string, headers = {}, body?: string | Uint8Array): Promise<void> {
    const [response] = await once(this.#request(line, headers).end(body), 'response');
    if (response.statusCode >= 300) throw new Error(`${line}: ${response.statusCode}`);
    this.#addPaused(`${line} ${Object.values(headers)}`, response.socket, response);
  }

  /** Sends the start of each body that S3's calls have. */
  async #uploadS3(name: string): Promise<void> {
    const [key, uploadId] = [`files/${name}`, await this.caller.s3Writer.begin(name)];
    for (const [kind, target, method, query] of [
      ['PutObject', key, 'PUT', {}],
      ['UploadPart', key, 'PUT', { uploadId, partNumber: '1' }],
      ['CompleteMultipartUpload', key, 'POST', { uploadId }],
      ['DeleteObjects', 'files', 'POST', { delete: '' }],
    ] as const) {
      const call = this.#requestS3(target, { method, query }, { 'content-length': mib, expect: '100-continue' });
      await once(call, 'continue');
      call.write('--');
      this.#addOpen(`S3 ${kind}`, call);
    }
  }

  #requestS3(target: string, signed: S3Request = {}, headers = {}) {
    const { s3Url, token } = this.caller;
    const url = new S3Client(s3Url!, token ? s3KeysOf(token) : undefined).presign(target, signed);
    const all = { connection: 'keep-alive', ...headers };
    const call = request(url, { method: signed.method, headers: all, agent: false });
    this.#sockets.push(call);
    return call.on('error', () => {});
  }

  async #downloadS3(key: string): Promise<void> {
    if (this.caller.s3Url === undefined) return;
    const [response] = await once(this.#requestS3(key).end(), 'response');
    if (response.statusCode >= 300) throw new Error(`${key}: ${response.statusCode}`);
    this.#addPaused(`S3 ${key}`, response.socket, response);
  }

  async #downloadRpc<M extends DescMethod>(method: M, message: MessageInitShape<M['input']>): Promise<void> {
    const stream = this.#rpc(method).on('error', () => {});
    await once(stream.end(messageOf(method, message)), 'readable');
    this.#checks.set(ruleOf(method), () => !stream.closed);
    this.#bodies.set(ruleOf(method), stream);
  }

  async #follow<M extends DescMethod>(method: M, message: MessageInitShape<M['input']>): Promise<void> {
    const stream = this.#rpc(method);
    stream.write(messageOf(method, message));
    if (method.methodKind === 'server_streaming') stream.end();
    await once(stream, 'data');
    this.#addRpc(ruleOf(method), stream);
  }

  #request(line: string, headers = {}) {
    const [method, path] = line.split(' ');
    const all = { connection: 'keep-alive', ...this.#headers, ...headers };
    const call = request(this.caller.url, { method, path, headers: all, agent: false });
    this.#sockets.push(call);
    return call.on('error', () => {});
  }

  #rpc(method: DescMethod, headers = {}) {
    return this.#session.request({
      ':method': 'POST',
      ':path': `/${ruleOf(method)}`,
      'content-type': 'application/grpc',
      ...this.#headers,
      ...headers,
    });
  }

  async #lmof(): Promise<LmofClient> {
    const { url, token } = this.caller;
    const client = new LmofClient(createConnection(Number(new URL(url).port), '127.0.0.1'));
    this.#sockets.push(client.stream);
    if (token === undefined) return client;
    client.sendJson('AUTH', 1n, { token });
    await client.receiveJson();
    return client;
  }

  #addRpc(kind: string, stream: EventEmitter): void {
    const onHeaders = (headers: Record<string, string>) =>
      this.statuses.set(kind, `${headers['grpc-status']} ${headers['cairn-error']}`);
    this.statuses.set(kind, undefined);
    this.#addOpen(kind, stream.on('response', onHeaders).on('trailers', onHeaders));
  }

  #addOpen(kind: string, call: EventEmitter): void {
    let isOpen = true;
    call
      .on('error', () => {})
      .on('close', () => {
        isOpen = false;
      });
    this.#checks.set(kind, () => isOpen);
  }

  /** The end of a connection waits behind its unread bytes. But a write to it gets a reset, and the next write fails. */
  #addPaused(kind: string, socket: Writable, body: Readable): void {
    this.#bodies.set(kind, body);
    const write = () => new Promise<boolean>((resolve) => socket.write('\r\n', (error) => resolve(!error)));
    this.#checks.set(kind, async () => {
      await write();
      await this.caller.status('GET /healthz');
      return write();
    });
  }
}

async function hasAllContent(body: Readable): Promise<boolean> {
  let bytes = 0;
  for await (const { length } of body) {
    bytes += length;
    if (bytes >= large.length) return true;
  }
  return false;
}

function messageOf<M extends DescMethod>({ input }: M, message: MessageInitShape<M['input']>): Uint8Array {
  return envelopeOf(toBinary(input, create(input, message)));
}
