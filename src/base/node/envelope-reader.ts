// An incremental parser for envelopes, the length-prefixed messages of gRPC and Connect. It returns views of the
// received bytes.

import { envelopeHeadBytes } from '../network/envelope.js';
import { ByteQueue } from './byte-queue.js';

/**
 * Feed it with `push`, then alternate `readHead` and `takeRun` until they need more bytes. Pushed bytes are buffered
 * until taken, so the caller must bound them. `ByteQueue` states how long pieces and runs are valid.
 */
export class EnvelopeReader {
  /** The flags and length of the current message, and how much of it is still to be taken. */
  flags = 0;
  length = 0;
  remaining = 0;
  readonly #bytes = new ByteQueue();
  readonly #head = new Uint8Array(envelopeHeadBytes);
  #headBytes = 0;

  constructor(
    private readonly bytesMax: number,
    private readonly tooLong: (bytes: number) => Error,
  ) {}

  push(piece: Uint8Array): void {
    this.#bytes.push(piece);
  }

  /** Copies the bytes of the last piece that are not taken yet. A caller of this must finally call `clear`. */
  keep(): void {
    this.#bytes.keep();
  }

  clear(): void {
    this.#bytes.clear();
  }

  /** Bytes pushed and not yet taken. */
  get heldBytes(): number {
    return this.#bytes.length;
  }

  /** Whether the bytes so far end inside an envelope. */
  get isInside(): boolean {
    return this.heldBytes > 0 || this.#headBytes > 0 || this.remaining > 0;
  }

  /** Returns false if the next head is incomplete. Throws if the message is too long. */
  readHead(): boolean {
    const head = this.#head;
    while (this.#headBytes < envelopeHeadBytes) {
      const run = this.#bytes.take(envelopeHeadBytes - this.#headBytes);
      if (run === undefined) return false;
      for (let at = 0; at < run.length; at++) head[this.#headBytes++] = run[at]!;
    }
    this.#headBytes = 0;
    this.flags = head[0]!;
    this.length = ((head[1]! << 24) | (head[2]! << 16) | (head[3]! << 8) | head[4]!) >>> 0;
    this.remaining = this.length;
    if (this.length > this.bytesMax) throw this.tooLong(this.length);
    return true;
  }

  /** Takes up to `bytesMax` bytes of the current message; undefined if none are buffered. Requires `remaining > 0`. */
  takeRun(bytesMax: number): Uint8Array | undefined {
    const run = this.#bytes.take(Math.min(bytesMax, this.remaining));
    if (run !== undefined) this.remaining -= run.length;
    return run;
  }

  /** Takes the next buffered bytes of a body that has no envelopes. */
  takeUnframed(): Uint8Array | undefined {
    return this.#bytes.take(this.heldBytes);
  }
}
