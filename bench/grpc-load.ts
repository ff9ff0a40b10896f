// A gRPC load generator for calls that differ from each other, which h2load cannot send. Requests are framed in advance,
// and responses are only counted, so it takes a fraction of the CPU time of `node:http2`, which would be the bottleneck.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { HeaderDecoder } from '../src/lib/http2/header-decoder.js';
import {
  frameFlags,
  frameHeadBytes,
  frameTypes,
  initialFrameBytesMax,
  initialWindowBytes,
  settingNames,
} from '../src/lib/http2/protocol.js';

const mib = 1024 * 1024;
/** The receive windows of Bazel's gRPC library. */
const bazelWindowBytes = mib;
/** The first index of HPACK's dynamic table. */
const dynamicIndex = 62;

export interface GrpcCall {
  readonly path: string;
  /** The request's DATA frames. The sender fills in the stream id. */
  readonly frames: Buffer;
}

/** `messages` have their gRPC envelopes. */
export function grpcCall(path: string, messages: readonly Uint8Array[]): GrpcCall {
  const body = Buffer.concat(messages);
  const frames: Uint8Array[] = [];
  for (let at = 0; at < body.length; at += initialFrameBytesMax) {
    const payload = body.subarray(at, at + initialFrameBytesMax);
    const flags = at + payload.length === body.length ? frameFlags.endStream : 0;
    frames.push(frameHead(frameTypes.data, flags, 0, payload.length), payload);
  }
  return { path, frames: Buffer.concat(frames) };
}

/** The server has ended a call with this gRPC status. */
export class GrpcFailure extends Error {
  constructor(
    readonly status: number,
    headers: ReadonlyMap<string, string>,
  ) {
    super(`a call failed with ${JSON.stringify([...headers])}`);
  }
}

interface Stream {
  readonly id: number;
  readonly body: Buffer[] | undefined;
  unsent: Buffer;
  sendWindow: number;
  receivedBytes: number;
  acknowledgedBytes: number;
  resolve(receivedBytes: number): void;
  reject(error: Error): void;
}

export class GrpcConnection {
  readonly #socket: Socket;
  readonly #headers: readonly (readonly [string, string])[];
  readonly #decoder = new HeaderDecoder();
  /** The headers that this connection has added to the server's dynamic table. They are too few to be evicted. */
  readonly #indexed: string[] = [];
  readonly #streams = new Map<number, Stream>();
  #lastId = -1;
  #sendWindow = initialWindowBytes;
  #streamWindow = initialWindowBytes;
  #unacknowledgedBytes = 0;
  /** An incomplete frame, other than the payload of a DATA frame. */
  #held = Buffer.alloc(0);
  #skippedBytes = 0;
  /** Where the payload of the current DATA frame goes, if anywhere. */
  #body: Buffer[] | undefined;

  private constructor({ protocol, hostname, port, host }: URL, headers: Readonly<Record<string, string>>) {
    const grpc = { ':authority': host, 'content-type': 'application/grpc', te: 'trailers' };
    this.#headers = Object.entries({ ...grpc, ...headers });
    const buffer = Buffer.alloc(mib);
    const onread = { buffer, callback: (length: number) => this.#read(buffer.subarray(0, length)) };
    const options = { host: hostname, port: Number(port), onread };
    // The server is the bench's own, with a certificate that it has just made.
    this.#socket =
      protocol === 'https:'
        ? connectTls({ ...options, ALPNProtocols: ['h2'], rejectUnauthorized: false })
        : connect(options);
    this.#socket.setNoDelay();
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => {
      for (const { reject } of this.#streams.values()) reject(new Error('the server closed the connection'));
    });
  }

  static async open(
    url: string,
    headers: Readonly<Record<string, string>> = {},
    windowBytes = bazelWindowBytes,
  ): Promise<GrpcConnection> {
    const connection = new GrpcConnection(new URL(url), headers);
    await once(connection.#socket, 'connect');
    const setting = Buffer.alloc(6);
    setting.writeUInt16BE(settingNames.initialWindowSize);
    setting.writeUInt32BE(windowBytes, 2);
    connection.#write(Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'));
    connection.#writeFrame(frameTypes.settings, 0, 0, setting);
    connection.#openWindow(0, 16 * windowBytes);
    return connection;
  }

  /**
   * Returns the number of response bytes, and adds them to `body` if that is given. Throws unless the call succeeds. A
   * `GrpcCall` can be in flight only once.
   */
  call({ path, frames }: GrpcCall, body?: Buffer[]): Promise<number> {
    if (this.#socket.destroyed) return Promise.reject(new Error('the connection is closed'));
    this.#lastId += 2;
    const id = this.#lastId;
    const [post, http] = [0x83, 0x86];
    const fields = [[':path', path] as const, ...this.#headers].flatMap(([name, value]) => this.#field(name, value));
    this.#writeFrame(frameTypes.headers, frameFlags.endHeaders, id, Buffer.from([post, http, ...fields]));
    return new Promise((resolve, reject) => {
      const counts = { sendWindow: this.#streamWindow, receivedBytes: 0, acknowledgedBytes: 0 };
      const stream = { id, body, unsent: frames, ...counts, resolve, reject };
      this.#streams.set(id, stream);
      this.#send(stream);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #field(name: string, value: string): number[] {
    const known = this.#indexed.indexOf(`${name} ${value}`);
    if (known >= 0) return [0x80 | (dynamicIndex + known)];
    this.#indexed.unshift(`${name} ${value}`);
    return [0x40, ...hpackString(name), ...hpackString(value)];
  }

  /** Sends as many whole frames as the windows allow. */
  #send(stream: Stream): void {
    const { unsent } = stream;
    let at = 0;
    while (at < unsent.length) {
      const length = unsent.readUIntBE(at, 3);
      if (length > Math.min(stream.sendWindow, this.#sendWindow)) break;
      stream.sendWindow -= length;
      this.#sendWindow -= length;
      unsent.writeUInt32BE(stream.id, at + 5);
      at += frameHeadBytes + length;
    }
    if (at > 0) this.#write(unsent.subarray(0, at));
    stream.unsent = unsent.subarray(at);
  }

  #read(piece: Buffer): true {
    const skipped = Math.min(this.#skippedBytes, piece.length);
    this.#skippedBytes -= skipped;
    if (skipped > 0) this.#body?.push(Buffer.from(piece.subarray(0, skipped)));
    const bytes = this.#held.length > 0 ? Buffer.concat([this.#held, piece]) : piece;
    let at = skipped;
    while (at + frameHeadBytes <= bytes.length) {
      const [length, type, id] = [bytes.readUIntBE(at, 3), bytes[at + 3]!, bytes.readUInt32BE(at + 5)];
      const end = at + frameHeadBytes + length;
      if (type === frameTypes.data) {
        this.#received(id, length);
        this.#body?.push(Buffer.from(bytes.subarray(at + frameHeadBytes, end)));
        this.#skippedBytes = Math.max(0, end - bytes.length);
      } else if (end > bytes.length) break;
      else this.#frame(type, bytes[at + 4]!, id, bytes.subarray(at + frameHeadBytes, end));
      at = end;
    }
    this.#held = Buffer.from(bytes.subarray(at));
    return true;
  }

  #received(id: number, length: number): void {
    this.#unacknowledgedBytes += length;
    if (this.#unacknowledgedBytes >= bazelWindowBytes / 2) {
      this.#openWindow(0, this.#unacknowledgedBytes);
      this.#unacknowledgedBytes = 0;
    }
    const stream = this.#streams.get(id)!;
    this.#body = stream.body;
    stream.receivedBytes += length;
    if (stream.receivedBytes - stream.acknowledgedBytes < bazelWindowBytes / 2) return;
    this.#openWindow(id, stream.receivedBytes - stream.acknowledgedBytes);
    stream.acknowledgedBytes = stream.receivedBytes;
  }

  #frame(type: number, flags: number, id: number, payload: Buffer): void {
    const stream = this.#streams.get(id);
    const isAcknowledgment = (flags & frameFlags.ack) !== 0;
    if (type === frameTypes.headers) {
      const headers = new Map(this.#decoder.decode(payload)!.map(({ name, value }) => [name, value]));
      if ((flags & frameFlags.endStream) === 0) return;
      this.#streams.delete(id);
      // The server already has the blob.
      if (stream!.unsent.length > 0) this.#writeFrame(frameTypes.resetStream, 0, id, Buffer.alloc(4));
      if (headers.get('grpc-status') === '0') stream!.resolve(stream!.receivedBytes);
      else stream!.reject(new GrpcFailure(Number(headers.get('grpc-status')), headers));
    } else if (type === frameTypes.resetStream) {
      stream?.reject(new Error(`the server reset a stream with code ${payload.readUInt32BE()}`));
    } else if (type === frameTypes.windowUpdate) {
      if (id === 0) this.#sendWindow += payload.readUInt32BE();
      else if (stream !== undefined) stream.sendWindow += payload.readUInt32BE();
      for (const each of this.#streams.values()) if (each.unsent.length > 0) this.#send(each);
    } else if (type === frameTypes.ping && !isAcknowledgment) {
      this.#writeFrame(type, frameFlags.ack, 0, payload);
    } else if (type === frameTypes.settings && !isAcknowledgment) {
      for (let at = 0; at < payload.length; at += 6) {
        if (payload.readUInt16BE(at) === settingNames.initialWindowSize) this.#resize(payload.readUInt32BE(at + 2));
      }
      this.#writeFrame(type, frameFlags.ack, 0, Buffer.alloc(0));
    }
  }

  #resize(streamWindow: number): void {
    for (const stream of this.#streams.values()) {
      stream.sendWindow += streamWindow - this.#streamWindow;
      this.#send(stream);
    }
    this.#streamWindow = streamWindow;
  }

  #openWindow(id: number, bytes: number): void {
    const increment = Buffer.alloc(4);
    increment.writeUInt32BE(bytes);
    this.#writeFrame(frameTypes.windowUpdate, 0, id, increment);
  }

  #writeFrame(type: number, flags: number, id: number, payload: Uint8Array): void {
    this.#write(Buffer.concat([frameHead(type, flags, id, payload.length), payload]));
  }

  /** All writes of one event loop turn share a system call. */
  #write(bytes: Uint8Array): void {
    if (this.#socket.writableCorked === 0) {
      this.#socket.cork();
      setImmediate(() => this.#socket.uncork());
    }
    this.#socket.write(bytes);
  }
}

function frameHead(type: number, flags: number, id: number, length: number): Buffer {
  const head = Buffer.allocUnsafe(frameHeadBytes);
  head.writeUIntBE(length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(id, 5);
  return head;
}

/** A string literal without Huffman coding (RFC 7541, section 5.2). */
function hpackString(text: string): number[] {
  const length = [Math.min(text.length, 127)];
  for (let rest = text.length - 127; rest >= 0; rest = rest < 128 ? -1 : rest >> 7) {
    length.push(rest < 128 ? rest : 0x80 | (rest & 0x7f));
  }
  return [...length, ...Buffer.from(text)];
}
