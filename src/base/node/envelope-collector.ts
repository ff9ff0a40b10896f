// Collects the whole messages of a gRPC stream. Each message is copied, so the caller may free a piece after `push`.

import { CairnError } from '../errors.js';
import { EnvelopeReader } from './envelope-reader.js';

const tooLong = (bytes: number) =>
  new CairnError('too_large', `a received message has ${bytes} bytes, which is too large`);

export class EnvelopeCollector {
  readonly #reader: EnvelopeReader;
  #message: Uint8Array | undefined;

  constructor(bytesMax: number) {
    this.#reader = new EnvelopeReader(bytesMax, tooLong);
  }

  /** True if a message is partially received. */
  get isInside(): boolean {
    return this.#reader.isInside;
  }

  /** The bytes that the partially received message still lacks. */
  get missingBytes(): number {
    return this.#message === undefined ? 0 : this.#reader.remaining;
  }

  /** Calls `found` for each complete message. Throws `too_large` if one exceeds the message size limit. */
  push(piece: Uint8Array, found: (message: Uint8Array, flags: number) => void): void {
    const reader = this.#reader;
    reader.push(piece);
    try {
      while (this.#message !== undefined || reader.readHead()) {
        const message = this.#message ?? new Uint8Array(reader.length);
        const at = message.length - reader.remaining;
        const run = reader.remaining > 0 ? reader.takeRun(reader.remaining) : undefined;
        if (run !== undefined) message.set(run, at);
        this.#message = reader.remaining > 0 ? message : undefined;
        if (this.#message !== undefined) return;
        found(message, reader.flags);
      }
    } finally {
      reader.clear();
    }
  }
}
