// Incremental parser for the envelopes of a gRPC stream. Each message is copied, so the caller may free a piece after `push`.

import { CairnError } from '../errors.js';
import { envelopeHeadBytes } from './envelope.js';

export class EnvelopeReader {
  readonly #head = new Uint8Array(envelopeHeadBytes);
  #headBytes = 0;
  #message: Uint8Array | undefined;
  #filled = 0;

  constructor(private readonly bytesMax: number) {}

  /** True if a message is partially received. */
  get isInside(): boolean {
    return this.#headBytes > 0;
  }

  /** The bytes that the partially received message still lacks. */
  get missingBytes(): number {
    return this.#message === undefined ? 0 : this.#message.length - this.#filled;
  }

  /** Calls `found` for each complete message. Throws `too_large` if one exceeds the message size limit. */
  push(piece: Uint8Array, found: (message: Uint8Array, flags: number) => void): void {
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
      found(message, this.#head[0]!);
    }
  }

  #begin(): void {
    const length = this.#head.reduce((sum, byte, at) => (at === 0 ? 0 : sum * 256 + byte), 0);
    if (length > this.bytesMax) {
      throw new CairnError('too_large', `a received message has ${length} bytes, which is too large`);
    }
    this.#message = new Uint8Array(length);
    this.#filled = 0;
  }
}
