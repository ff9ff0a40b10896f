// Runs many slow clients: `slow-clients.js KIND COUNT URL PATH`. Readers take one piece every few seconds; uploaders
// send the start of a blob and then stall. Prints `ready` once all have started.

import { randomBytes } from 'node:crypto';
import { type ClientHttp2Session, connect } from 'node:http2';
import { connect as connectSocket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { encodeDigest } from '../src/client/transport/wire.js';
import { UploadRequestSchema } from '../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../src/lib/blake3/hasher.js';
import { envelope, grpcHeaders } from './http2-client.js';

const streamsPerSession = 50;
const trickleMilliseconds = 4000;
/** Time for an uploader to send as much as the server accepts. */
const sendMilliseconds = 2000;
const mib = 1024 * 1024;
/** The size that an uploader declares, and the bytes that it actually sends. */
const announcedBytes = 64 * mib;
const sentBytes = mib + mib / 2;

const [kind, count, url, path] = process.argv.slice(2) as [string, string, string, string];
const { hostname, port } = new URL(url);
const request = Buffer.from(process.env.CAIRN_BENCH_REQUEST ?? '', 'base64');
const filler = randomBytes(sentBytes);

const sessions: ClientHttp2Session[] = [];
let nextStream = 0;

function session(): ClientHttp2Session {
  const index = Math.floor(nextStream++ / streamsPerSession);
  sessions[index] ??= connect(url).on('error', fail);
  return sessions[index]!;
}

function fail(error: Error): void {
  console.error(error);
  process.exit(1);
}

/** Resolves on the first piece, then keeps reading one piece at a time with long pauses. */
function trickle(readable: Readable): Promise<void> {
  return new Promise((resolve) => {
    readable.on('error', fail);
    readable.on('data', () => {
      readable.pause();
      resolve();
      setTimeout(() => readable.resume(), trickleMilliseconds * (0.5 + Math.random()));
    });
  });
}

/** The digest of a blob that is not stored and is never sent in full. */
function unknownDigest(index: number) {
  return { ...digestBlob(Buffer.from(`${process.pid} ${index}`)), size: announcedBytes };
}

/** Sends the start of a body, then stalls. */
function sendSome(stream: Writable, pieces: readonly Uint8Array[]): Promise<void> {
  stream.on('error', fail);
  for (const piece of pieces) stream.write(piece);
  return sleep(sendMilliseconds);
}

const kinds: Record<string, (index: number) => Promise<void>> = {
  'grpc-download': () => {
    const stream = session().request(grpcHeaders(path));
    stream.end(request);
    return trickle(stream);
  },
  'http2-get': () => trickle(session().request({ ':method': 'GET', ':path': path })),
  'http1-get': () => {
    const socket = connectSocket(Number(port), hostname);
    socket.write(`GET ${path} HTTP/1.1\r\nhost: ${hostname}:${port}\r\n\r\n`);
    return trickle(socket);
  },
  'grpc-upload': (index) => {
    const stream = session().request(grpcHeaders(path));
    const metadata = { digest: encodeDigest(unknownDigest(index)) };
    const messages = [
      create(UploadRequestSchema, { payload: { case: 'metadata', value: metadata } }),
      create(UploadRequestSchema, { payload: { case: 'chunk', value: filler } }),
    ];
    return sendSome(
      stream,
      messages.map((message) => envelope(toBinary(UploadRequestSchema, message))),
    );
  },
  'http2-put': (index) => {
    const hex = Buffer.from(unknownDigest(index).hash).toString('hex');
    const stream = session().request({
      ':method': 'PUT',
      ':path': `${path}${hex}`,
      'content-length': announcedBytes,
    });
    return sendSome(stream, [filler]);
  },
  'http1-put': (index) => {
    const hex = Buffer.from(unknownDigest(index).hash).toString('hex');
    const socket = connectSocket(Number(port), hostname);
    const head = `PUT ${path}${hex} HTTP/1.1\r\nhost: ${hostname}:${port}\r\ncontent-length: ${announcedBytes}\r\n\r\n`;
    return sendSome(socket, [Buffer.from(head), filler]);
  },
};

await Promise.all(Array.from({ length: Number(count) }, (_, index) => kinds[kind]!(index)));
console.log('ready');
process.on('SIGTERM', () => process.exit());
