// Encodes frames, and coalesces those of one event loop turn into one socket write. Short payloads are copied next to
// their frame headers in pooled buffers; long ones are sent without copying.

import type { Socket } from 'node:net';
import { nextTurn } from '../../base/clock.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { kib } from '../../base/units.js';
import {
  type ErrorCode,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  initialFrameBytesMax,
  initialTableBytes,
  writeUint32,
} from './protocol.js';

/** A dynamic table size update to 0 (RFC 7541, section 6.3). */
const emptyTable = Uint8Array.of(0x20);
/** Size of the buffers in which small frames are coalesced. */
export const frameBufferBytes = 64 * kib;
/** Largest payload that is copied into a frame buffer. */
const copiedPayloadBytesMax = 8 * kib;

export class FrameWriter {
  #buffer: Uint8Array | undefined;
  /** The range of `#buffer` that has not been moved to `#pieces` yet. */
  #start = 0;
  #end = 0;
  /** Output queued for the socket, and its total size. */
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;
  #callbacks: (() => void)[] = [];
  /** The callbacks of the socket's last write, until it has completed. */
  #awaited: (() => void)[] | undefined;
  #confirmsTable = false;

  constructor(private readonly socket: Socket) {}

  /** Whether the socket signals backpressure. */
  get isFull(): boolean {
    return this.socket.writableNeedDrain;
  }

  /** Bytes buffered here and in the socket. */
  get unsentBytes(): number {
    return this.#piecesBytes + this.#end - this.#start + this.socket.writableLength;
  }

  /** Writes a frame. A short payload is copied, so the caller may reuse it. */
  frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    this.head(payload.length, type, flags, streamId);
    this.payload(payload);
  }

  /** Writes only a frame header. The caller must follow it with `payload`. */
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

  /** A long payload is not copied, and must not change until `whenSent` calls back. */
  payload(bytes: Uint8Array): void {
    if (bytes.length > copiedPayloadBytesMax) {
      this.#cut();
      this.#push(bytes);
      return;
    }
    this.#reserve(bytes.length).set(bytes, this.#end);
    this.#end += bytes.length;
  }

  /** Calls back when everything written so far has been sent or discarded. */
  whenSent(callback: () => void): void {
    this.#callbacks.push(callback);
  }

  /** Calls back when the socket has finished with all that `send` has given it. */
  whenWritten(callback: () => void): void {
    if (this.#awaited === undefined) nextTurn(callback);
    else this.#awaited.push(callback);
  }

  /** Applies the peer's HEADER_TABLE_SIZE. The encoder uses no dynamic table, but must still confirm a reduction. */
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

  /** `why` is sent as debug data. */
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
      if (this.#awaited === callbacks) this.#awaited = undefined;
      for (const callback of callbacks) callback();
    };
    if (this.socket.writableEnded) {
      this.whenWritten(callBack);
      return;
    }
    this.#awaited = callbacks;
    const last = pieces.pop()!;
    if (pieces.length > 0) this.socket.cork();
    for (const piece of pieces) this.socket.write(piece);
    this.socket.write(last, callBack);
    if (pieces.length > 0) this.socket.uncork();
  }

  /** Returns the buffer, with at least `bytes` free after `#end`. */
  #reserve(bytes: number): Uint8Array {
    if (this.#end + bytes > frameBufferBytes) this.#giveUpBuffer();
    this.#buffer ??= takeBuffer(frameBufferBytes);
    return this.#buffer;
  }

  /** Moves the buffered bytes to `#pieces`. */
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
    if (this.#start === 0 && this.socket.writableLength > 0) {
      // The socket is backed up, so copy these bytes instead of pinning the whole buffer while they wait.
      this.#push(buffer.slice(0, this.#end));
      returnBuffer(buffer);
    } else {
      this.#cut();
      this.#callbacks.push(() => returnBuffer(buffer));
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
