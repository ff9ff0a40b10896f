// A frame-level HTTP/2 client for testing servers, which can violate the protocol. Received bytes are only split into
// frames.

import { connect, type Socket } from 'node:net';
import { HeaderBlock, type HeaderFields } from '../../../src/lib/http2/header-block.js';
import { Header, HeaderDecoder } from '../../../src/lib/http2/header-decoder.js';
import { frameFlags, frameHeadBytes, frameTypes, writeUint32 } from '../../../src/lib/http2/protocol.js';

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

export function frame(type: number, flags = 0, streamId = 0, payload: Uint8Array = new Uint8Array(0)): Buffer {
  const head = Buffer.alloc(frameHeadBytes);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(streamId, 5);
  return Buffer.concat([head, payload]);
}

/** Encodes 32-bit values as a frame payload. */
export function numbers(...values: readonly number[]): Uint8Array {
  const payload = new Uint8Array(4 * values.length);
  for (const [index, value] of values.entries()) writeUint32(payload, 4 * index, value);
  return payload;
}

export function setting(name: number, value: number): Buffer {
  const payload = Buffer.alloc(6);
  payload.writeUInt16BE(name, 0);
  payload.writeUInt32BE(value, 2);
  return frame(frameTypes.settings, 0, 0, payload);
}

export const ordinary = { ':method': 'POST', ':scheme': 'http', ':path': '/', ':authority': 'localhost' };

/** Encodes a HEADERS frame, by default with END_STREAM. */
export function request(streamId: number, fields: HeaderFields = {}, flags: number = frameFlags.endStream): Buffer {
  const { bytes } = new HeaderBlock({ ...ordinary, ...fields });
  return frame(frameTypes.headers, frameFlags.endHeaders | flags, streamId, bytes);
}

export function data(streamId: number, payload: Uint8Array | string, flags = 0): Buffer {
  return frame(frameTypes.data, flags, streamId, Buffer.from(payload));
}

export class RawHttp2 {
  readonly frames: Frame[] = [];
  hasEnded = false;
  readonly #headers = new HeaderDecoder();
  #rest = Buffer.alloc(0);

  private constructor(readonly socket: Socket) {
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', () => {});
    socket.on('close', () => {
      this.hasEnded = true;
    });
  }

  /** Connects and sends `greeting`, by default the standard preface and SETTINGS. */
  static open(port: number, greeting: Uint8Array = Buffer.concat([preface, frame(frameTypes.settings)])): RawHttp2 {
    const client = new RawHttp2(connect({ port, host: '127.0.0.1', noDelay: true }));
    client.socket.write(greeting);
    return client;
  }

  send(...frames: readonly Uint8Array[]): void {
    this.socket.write(Buffer.concat(frames));
  }

  #read(chunk: Buffer): void {
    let bytes = Buffer.concat([this.#rest, chunk]);
    while (bytes.length >= frameHeadBytes && bytes.length >= frameHeadBytes + bytes.readUIntBE(0, 3)) {
      const end = frameHeadBytes + bytes.readUIntBE(0, 3);
      const payload = Buffer.from(bytes.subarray(frameHeadBytes, end));
      this.frames.push({ type: bytes[3]!, flags: bytes[4]!, streamId: bytes.readUInt32BE(5), payload });
      bytes = bytes.subarray(end);
    }
    this.#rest = bytes;
  }

  of(type: number, streamId?: number): Frame[] {
    return this.frames.filter((each) => each.type === type && (streamId === undefined || each.streamId === streamId));
  }

  /** Codes of the streams that were reset, by stream. */
  get resets(): Record<number, number> {
    return Object.fromEntries(
      this.of(frameTypes.resetStream).map(({ streamId, payload }) => [streamId, payload.readUInt32BE(0)]),
    );
  }

  /** The error codes of the GOAWAY frames received. */
  get farewells(): number[] {
    return this.of(frameTypes.goAway).map(({ payload }) => payload.readUInt32BE(4));
  }

  /** The response body received so far. */
  body(streamId: number): Buffer {
    return Buffer.concat(this.of(frameTypes.data, streamId).map(({ payload }) => payload));
  }

  /** Decodes a HEADERS frame to `name: value` lines. HPACK is stateful: decode each frame once, in order. */
  fields({ payload }: Frame): string[] {
    const headers = this.#headers.decode(payload) ?? [new Header('too', 'large')];
    return headers.map(({ name, value }) => `${name}: ${value}`);
  }
}
