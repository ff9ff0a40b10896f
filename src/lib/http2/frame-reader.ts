// Cuts what a client sends into frames, however the network has cut it. A frame is handed out whole, and lies in the socket's
// own buffer unless it came in pieces. Payloads of DATA pass through in the pieces in which they come; only those with padding,
// which hardly anybody sends, are gathered like other frames. So at most one frame of `initialFrameBytesMax` is held.

import {
  ConnectionError,
  errorCodes,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  initialFrameBytesMax,
  readUint32,
} from './protocol.js';

/** May throw a `ConnectionError`. Nothing more must be read then. */
export interface FrameListener {
  /** A whole frame. */
  frame(type: number, flags: number, streamId: number, payload: Buffer): void;
  /** The beginning of a frame of DATA that has no padding. Its `length` bytes follow, and then its end. */
  dataBegins(flags: number, streamId: number, length: number): void;
  data(piece: Buffer): void;
  dataEnds(): void;
}

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

interface CutFrame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export class FrameReader {
  readonly #listener: FrameListener;
  #prefaceBytes = 0;
  /** The first bytes of a head whose others have not come, and how many they are. */
  readonly #head = new Uint8Array(frameHeadBytes);
  #headBytes = 0;
  /** A frame of which only a part has come, and how much of it. */
  #cut: CutFrame | undefined;
  #cutBytes = 0;
  /** How much of a frame of DATA is still to come. */
  #dataLeft = 0;

  constructor(listener: FrameListener) {
    this.#listener = listener;
  }

  read(chunk: Buffer): void {
    let at = this.#prefaceBytes < preface.length ? this.#readPreface(chunk) : 0;
    while (at < chunk.length) {
      if (this.#dataLeft > 0) at = this.#passData(chunk, at);
      else if (this.#cut !== undefined) at = this.#fill(this.#cut, chunk, at);
      else at = this.#begin(chunk, at);
    }
  }

  #readPreface(chunk: Buffer): number {
    let at = 0;
    while (at < chunk.length && this.#prefaceBytes < preface.length) {
      if (chunk[at++] !== preface[this.#prefaceBytes++]) {
        throw new ConnectionError(errorCodes.protocolError, 'this is not HTTP/2');
      }
    }
    return at;
  }

  #passData(chunk: Buffer, start: number): number {
    const end = Math.min(chunk.length, start + this.#dataLeft);
    this.#dataLeft -= end - start;
    this.#listener.data(chunk.subarray(start, end));
    if (this.#dataLeft === 0) this.#listener.dataEnds();
    return end;
  }

  #fill(cut: CutFrame, chunk: Buffer, start: number): number {
    const { type, flags, streamId, payload } = cut;
    const copied = chunk.copy(payload, this.#cutBytes, start);
    this.#cutBytes += copied;
    if (this.#cutBytes === payload.length) {
      this.#cut = undefined;
      this.#listener.frame(type, flags, streamId, payload);
    }
    return start + copied;
  }

  /** Reads a head, and the payload if that is here. Returns where to go on. */
  #begin(chunk: Buffer, start: number): number {
    let at = start;
    let head: Uint8Array = chunk;
    let headAt = at;
    if (this.#headBytes > 0 || chunk.length - at < frameHeadBytes) {
      while (this.#headBytes < frameHeadBytes) {
        if (at === chunk.length) return at;
        this.#head[this.#headBytes++] = chunk[at++]!;
      }
      this.#headBytes = 0;
      head = this.#head;
      headAt = 0;
    } else at += frameHeadBytes;

    const length = (head[headAt]! << 16) | (head[headAt + 1]! << 8) | head[headAt + 2]!;
    const type = head[headAt + 3]!;
    const flags = head[headAt + 4]!;
    const streamId = readUint32(head, headAt + 5) & 0x7fffffff;
    if (length > initialFrameBytesMax) {
      throw new ConnectionError(errorCodes.frameSizeError, `a frame has ${length} bytes`);
    }
    if (type === frameTypes.data && (flags & frameFlags.padded) === 0) {
      this.#listener.dataBegins(flags, streamId, length);
      this.#dataLeft = length;
      if (length === 0) this.#listener.dataEnds();
      return at;
    }
    if (chunk.length - at >= length) {
      this.#listener.frame(type, flags, streamId, chunk.subarray(at, at + length));
      return at + length;
    }
    this.#cut = { type, flags, streamId, payload: Buffer.allocUnsafe(length) };
    this.#cutBytes = 0;
    return at;
  }
}
