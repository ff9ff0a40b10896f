// Incremental parser for gRPC framing: a flags byte, a four-byte length, then the message. In gRPC-Web, the last
// message holds the trailers. Each message is copied, so the caller may free a piece after `push`.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { compressedFlag, envelopeHeadBytes } from '../../base/network/envelope.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { decompressed } from './compressed-envelope.js';

const trailersFlag = 0x80;

export class MessageReader {
  /** The encoding of compressed messages. */
  encoding: 'gzip' | 'zstd' = 'gzip';
  readonly #head = Buffer.alloc(envelopeHeadBytes);
  #headBytes = 0;
  #message: Uint8Array | undefined;
  #filled = 0;

  /** True if a message is partially received. */
  get isInside(): boolean {
    return this.#headBytes > 0;
  }

  /** The bytes that the partially received message still lacks. */
  get missingBytes(): number {
    return this.#message === undefined ? 0 : this.#message.length - this.#filled;
  }

  /** Calls `found` for each complete message. Throws `too_large` if one exceeds the message size limit. */
  push(piece: Uint8Array, found: (message: Uint8Array, isTrailers: boolean) => void): void {
    for (let at = 0; at < piece.length; ) {
      if (this.#message === undefined) {
        const end = Math.min(piece.length, at + envelopeHeadBytes - this.#headBytes);
        this.#head.set(piece.subarray(at, end), this.#headBytes);
        this.#headBytes += end - at;
        at = end;
        if (this.#headBytes < envelopeHeadBytes) return;
        this.#begin();
      }
      const message = this.#message!;
      const end = Math.min(piece.length, at + message.length - this.#filled);
      message.set(piece.subarray(at, end), this.#filled);
      this.#filled += end - at;
      at = end;
      if (this.#filled < message.length) return;
      this.#message = undefined;
      this.#headBytes = 0;
      const flags = this.#head[0]!;
      const content = flags & compressedFlag ? decompressed(message, this.encoding) : message;
      if (content !== message) freeBuffer(message);
      found(content, (flags & trailersFlag) !== 0);
    }
  }

  #begin(): void {
    const length = this.#head.readUInt32BE(1);
    if (length > protocolLimits.requestMessageBytesMax) {
      throw new CairnError('too_large', `the server sent a message of ${length} bytes, which is too large`);
    }
    this.#message = new Uint8Array(length);
    this.#filled = 0;
  }
}
