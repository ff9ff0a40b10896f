// Splits a client's byte stream into frames. A frame is delivered whole, as a view of the socket's buffer unless it
// spans reads. Unpadded DATA payloads are streamed as they arrive; padded ones are rare and are buffered like other
// frames. At most one frame of `initialFrameBytesMax` is buffered.

import {
  ConnectionError,
  errorCodes,
  frameFlags,
  frameHeadBytes,
  frameTypes,
  initialFrameBytesMax,
  readUint32,
} from './protocol.js';

/** Any method may throw a `ConnectionError`, after which the reader must not be used. */
export interface FrameListener {
  frame(type: number, flags: number, streamId: number, payload: Buffer): void;
  /** Starts an unpadded DATA frame. Calls of `data` with `length` bytes in total follow, then `dataEnds`. */
  dataBegins(flags: number, streamId: number, length: number): void;
  data(piece: Buffer): void;
  dataEnds(): void;
}

const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

interface PartialFrame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export class FrameReader {
  #prefaceBytes = 0;
  /** A partially received frame header, and its length so far. */
  readonly #head = new Uint8Array(frameHeadBytes);
  #headBytes = 0;
  /** A partially received frame, and its payload length so far. */
  #cut: PartialFrame | undefined;
  #cutBytes = 0;
  /** Remaining payload bytes of the current DATA frame. */
  #dataLeft = 0;

  constructor(private readonly listener: FrameListener) {}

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
        throw new ConnectionError(errorCodes.protocolError, 'invalid connection preface');
      }
    }
    return at;
  }

  #passData(chunk: Buffer, start: number): number {
    const end = Math.min(chunk.length, start + this.#dataLeft);
    this.#dataLeft -= end - start;
    this.listener.data(chunk.subarray(start, end));
    if (this.#dataLeft === 0) this.listener.dataEnds();
    return end;
  }

  #fill(cut: PartialFrame, chunk: Buffer, start: number): number {
    const { type, flags, streamId, payload } = cut;
    const copied = chunk.copy(payload, this.#cutBytes, start);
    this.#cutBytes += copied;
    if (this.#cutBytes === payload.length) {
      this.#cut = undefined;
      this.listener.frame(type, flags, streamId, payload);
    }
    return start + copied;
  }

  /** Reads a frame header, and the payload if it is complete. Returns the next offset. */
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
      throw new ConnectionError(errorCodes.frameSizeError, `frame of ${length} bytes is too large`);
    }
    if (type === frameTypes.data && (flags & frameFlags.padded) === 0) {
      this.listener.dataBegins(flags, streamId, length);
      this.#dataLeft = length;
      if (length === 0) this.listener.dataEnds();
      return at;
    }
    if (chunk.length - at >= length) {
      this.listener.frame(type, flags, streamId, chunk.subarray(at, at + length));
      return at + length;
    }
    this.#cut = { type, flags, streamId, payload: Buffer.allocUnsafe(length) };
    this.#cutBytes = 0;
    return at;
  }
}
