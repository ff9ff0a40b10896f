// Puts frames together, and writes those of one turn of the event loop at once. Short payloads are copied behind their heads
// into memory that is used again; long ones are sent from where they lie.

import type { Socket } from 'node:net';
import { BufferPool } from '../../base/async/buffer-pool.js';
import { nextTurn } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import {
  type ErrorCode,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  initialFrameBytesMax,
  initialTableBytes,
  writeUint32,
} from './protocol.js';

const spares = new BufferPool(limits.frameBufferBytes * limits.frameBufferPoolCountMax);

/** With this a header block says that its encoder's table has no room (RFC 7541, section 6.3). */
const emptyTable = Uint8Array.of(0x20);

export class FrameWriter {
  readonly #socket: Socket;
  #buffer: Uint8Array | undefined;
  /** Where the bytes begin and end in the buffer that are not among the pieces yet. */
  #start = 0;
  #end = 0;
  /** What is to be written, in order, and how many bytes that is. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #callbacks: (() => void)[] = [];
  #confirmsTable = false;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** The socket wants no more until it drains. */
  get isFull(): boolean {
    return this.#socket.writableNeedDrain;
  }

  /** Bytes that have not left, here and in the socket. */
  get unsentBytes(): number {
    return this.#piecesBytes + this.#end - this.#start + this.#socket.writableLength;
  }

  /** A frame with a short payload, which may change afterwards. */
  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.head(payload.length, type, flags, streamId);
    this.payload(payload);
  }

  /** Only the head of a frame. `payload` must be called for its bytes. */
  head(length: number, type: number, flags: number, streamId: number): void {
    const buffer = this.#reserve(frameHeadBytes);
    const at = this.#end;
    buffer[at] = length >>> 16;
    buffer[at + 1] = length >>> 8;
    buffer[at + 2] = length;
    buffer[at + 3] = type;
    buffer[at + 4] = flags;
    writeUint32(buffer, at + 5, streamId);
    this.#end += frameHeadBytes;
  }

  /** Long ones must not change until `whenSent` calls back. */
  payload(bytes: Uint8Array): void {
    if (bytes.length > limits.copiedPayloadBytesMax) {
      this.#cut();
      this.#push(bytes);
      return;
    }
    this.#reserve(bytes.length).set(bytes, this.#end);
    this.#end += bytes.length;
  }

  /** Calls back when everything so far has left, or never will. */
  whenSent(callback: () => void): void {
    this.#callbacks.push(callback);
  }

  /** The peer keeps a table of headers of so many bytes. We use none, but have to confirm a smaller one. */
  limitTable(bytes: number): void {
    this.#confirmsTable ||= bytes < initialTableBytes;
  }

  headers(streamId: number, encoded: Uint8Array, isEnd: boolean): void {
    const block = this.#confirmsTable ? Buffer.concat([emptyTable, encoded]) : encoded;
    this.#confirmsTable = false;
    const endStream = isEnd ? frameFlags.endStream : 0;
    if (block.length <= initialFrameBytesMax) {
      this.frame(frameTypes.headers, frameFlags.endHeaders | endStream, streamId, block);
      return;
    }
    for (let at = 0; at < block.length; at += initialFrameBytesMax) {
      const part = block.subarray(at, at + initialFrameBytesMax);
      const isLast = at + initialFrameBytesMax >= block.length;
      const type = at === 0 ? frameTypes.headers : frameTypes.continuation;
      this.frame(type, (at === 0 ? endStream : 0) | (isLast ? frameFlags.endHeaders : 0), streamId, part);
    }
  }

  resetStream(streamId: number, code: ErrorCode): void {
    this.frame(frameTypes.resetStream, 0, streamId, numbers(code));
  }

  windowUpdate(streamId: number, bytes: number): void {
    this.frame(frameTypes.windowUpdate, 0, streamId, numbers(bytes));
  }

  /** `why` is for the people who run the peer. */
  goAway(lastStreamId: number, code: ErrorCode, why = ''): void {
    this.frame(frameTypes.goAway, 0, 0, Buffer.concat([numbers(lastStreamId, code), Buffer.from(why)]));
  }

  /** Writes everything so far to the socket. */
  send(): void {
    this.#giveUpBuffer();
    const pieces = this.#pieces;
    if (pieces.length === 0) return;
    const callbacks = this.#callbacks;
    this.#pieces = [];
    this.#piecesBytes = 0;
    this.#callbacks = [];
    const callBack = () => {
      for (const callback of callbacks) callback();
    };
    if (this.#socket.writableEnded) {
      nextTurn(callBack);
      return;
    }
    const last = pieces.pop()!;
    if (pieces.length > 0) this.#socket.cork();
    for (const piece of pieces) this.#socket.write(piece);
    this.#socket.write(last, callBack);
    if (pieces.length > 0) this.#socket.uncork();
  }

  /** The buffer with room for so many bytes behind `#end`. */
  #reserve(bytes: number): Uint8Array {
    if (this.#end + bytes > limits.frameBufferBytes) this.#giveUpBuffer();
    this.#buffer ??= spares.take(limits.frameBufferBytes);
    return this.#buffer;
  }

  /** Moves what is in the buffer to the pieces. */
  #cut(): void {
    if (this.#end > this.#start) this.#push(this.#buffer!.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }

  #push(piece: Uint8Array): void {
    this.#pieces.push(piece);
    this.#piecesBytes += piece.length;
  }

  #giveUpBuffer(): void {
    const buffer = this.#buffer;
    if (buffer === undefined) return;
    if (this.#start === 0 && this.#socket.writableLength > 0) {
      // These bytes wait behind others, maybe for long, and must not keep the whole buffer meanwhile.
      this.#push(buffer.slice(0, this.#end));
      spares.give(buffer);
    } else {
      this.#cut();
      this.#callbacks.push(() => spares.give(buffer));
    }
    this.#buffer = undefined;
    this.#start = 0;
    this.#end = 0;
  }
}

function numbers(...values: readonly number[]): Uint8Array {
  const payload = new Uint8Array(4 * values.length);
  for (const [index, value] of values.entries()) writeUint32(payload, 4 * index, value);
  return payload;
}
