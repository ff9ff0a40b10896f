// An incremental parser for envelopes, the length-prefixed messages of gRPC and Connect. It returns views of the
// received bytes.

import { Code, ConnectError } from '@connectrpc/connect';
import { envelopeHeadBytes } from '../../../base/envelope.js';
import { RunList } from '../../flow/run-list.js';
import { type MessageLimits, messageTooLong } from './message-limits.js';

/**
 * Feed it with `push`, then alternate `readHead` and `takeRun` until they need more bytes. Pushed bytes are buffered
 * until taken, so the caller must bound them.
 */
export class EnvelopeReader {
  /** The flags and length of the current message, and how much of it is still to be taken. */
  flags = 0;
  length = 0;
  remaining = 0;
  /** Bytes pushed and not yet taken. */
  heldBytes = 0;
  readonly #pieces = new RunList();
  /** How much of the first piece has been taken. */
  #taken = 0;
  /** Buffers a head that spans pieces. */
  #head: Uint8Array | undefined;
  #headBytes = 0;
  readonly #limits: MessageLimits;

  constructor(ofMethod: MessageLimits) {
    this.#limits = ofMethod;
  }

  push(piece: Uint8Array): void {
    if (piece.length === 0) return;
    this.#pieces.push(piece);
    this.heldBytes += piece.length;
  }

  /** Whether the bytes so far end inside an envelope. */
  get isInside(): boolean {
    return this.heldBytes > 0 || this.#headBytes > 0 || this.remaining > 0;
  }

  /** Returns false if the next head is incomplete. Throws if the message is too long. */
  readHead(): boolean {
    const first = this.#pieces.runs[0];
    if (first === undefined) return false;
    if (this.#headBytes === 0 && first.length - this.#taken >= envelopeHeadBytes) {
      const at = this.#taken;
      this.#skip(first, at + envelopeHeadBytes);
      this.#begin(first, at);
      return true;
    }
    this.#head ??= new Uint8Array(envelopeHeadBytes);
    while (this.#headBytes < envelopeHeadBytes) {
      const run = this.#take(envelopeHeadBytes - this.#headBytes);
      if (run === undefined) return false;
      this.#head.set(run, this.#headBytes);
      this.#headBytes += run.length;
    }
    this.#headBytes = 0;
    this.#begin(this.#head, 0);
    return true;
  }

  #begin(head: Uint8Array, at: number): void {
    this.flags = head[at]!;
    this.length = ((head[at + 1]! << 24) | (head[at + 2]! << 16) | (head[at + 3]! << 8) | head[at + 4]!) >>> 0;
    this.remaining = this.length;
    if (this.length > this.#limits.bytesMax) throw messageTooLong(this.#limits, this.length);
  }

  /** Takes up to `bytesMax` bytes of the current message; undefined if none are buffered. Requires `remaining > 0`. */
  takeRun(bytesMax: number): Uint8Array | undefined {
    const run = this.#take(Math.min(bytesMax, this.remaining));
    if (run !== undefined) this.remaining -= run.length;
    return run;
  }

  /** Takes the next buffered bytes of a body that has no envelopes. */
  takeUnframed(): Uint8Array | undefined {
    return this.#take(this.heldBytes);
  }

  #take(bytesMax: number): Uint8Array | undefined {
    const first = this.#pieces.runs[0];
    if (first === undefined) return undefined;
    const end = Math.min(first.length, this.#taken + bytesMax);
    const run = this.#taken === 0 && end === first.length ? first : first.subarray(this.#taken, end);
    this.#skip(first, end);
    return run;
  }

  /** Consumes the first piece up to `end`. */
  #skip(first: Uint8Array, end: number): void {
    this.heldBytes -= end - this.#taken;
    this.#taken = end;
    if (end < first.length) return;
    this.#pieces.shift();
    this.#taken = 0;
  }
}

export function incompleteEnvelope(): ConnectError {
  return new ConnectError('protocol error: incomplete envelope', Code.InvalidArgument);
}
