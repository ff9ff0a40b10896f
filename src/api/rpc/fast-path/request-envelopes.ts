// The envelopes of a request as they come. `onChange` is called at every change, and takes what is there. Bytes that are not
// taken are held up to a limit; then the sender is held up. A call that has ended throws the rest away.

import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import { linger } from '../../common/linger.js';
import { cutOff } from '../../flow/cut-off.js';
import { EnvelopeReader, incompleteEnvelope } from '../call/envelope-reader.js';
import type { MessageLimits } from '../call/message-limits.js';
import type { LaneExchange } from './exchange.js';

export class RequestEnvelopes {
  /** Bytes that have come. */
  receivedBytes = 0;
  /** Nothing more will come, and nothing is missing. */
  hasEnded = false;
  /** Called when bytes have come, the request has ended, or it has failed. Must not throw. */
  onChange: () => void = () => {};
  readonly reader: EnvelopeReader;
  readonly #exchange: LaneExchange;
  #failure: { readonly reason: unknown } | undefined;
  #discarding = false;
  #isPaused = false;
  #cancelLinger = () => {};

  constructor(exchange: LaneExchange, ofMethod: MessageLimits) {
    this.#exchange = exchange;
    this.reader = new EnvelopeReader(ofMethod);
  }

  /** Whether more bytes are due and the sender is free to send them. */
  get awaitsSender(): boolean {
    return !this.hasEnded && !this.#isPaused;
  }

  /** Takes what has come. */
  take(piece: Uint8Array): void {
    this.receivedBytes += piece.length;
    if (this.#discarding) return;
    this.reader.push(piece);
    this.onChange();
    if (this.reader.heldBytes < limits.fastPathHeldBytesMax) return;
    this.#isPaused = true;
    this.#exchange.pause();
  }

  /** The request is complete. */
  end(): void {
    this.#cancelLinger();
    this.hasEnded = true;
    this.onChange();
  }

  /** The exchange is closed: what has not come will not come. */
  close(): void {
    this.#cancelLinger();
    if (!this.hasEnded) this.fail(cutOff());
  }

  /** Makes every later reading fail. The first reason stays. */
  fail(reason: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure = { reason };
    this.onChange();
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.reason;
  }

  /** Lets the sender go on if it was held up. */
  resume(): void {
    this.#isPaused = false;
    this.#exchange.resume();
  }

  /** Reads the next head: false at the end, undefined until all of it has come. `invalid_argument` when the end cuts it. */
  nextHead(): boolean | undefined {
    this.throwIfFailed();
    if (this.reader.readHead()) return true;
    if (!this.hasEnded) return undefined;
    if (this.reader.isInside) throw incompleteEnvelope();
    return false;
  }

  /** The next bytes of the message under way, at most so many; undefined until they come. Ask only while some remain. */
  nextRun(bytesMax: number): Uint8Array | undefined {
    this.throwIfFailed();
    const run = this.reader.takeRun(bytesMax);
    if (run === undefined && this.hasEnded) throw incompleteEnvelope();
    return run;
  }

  /** Throws away what comes from now on. Ends the exchange when that exceeds the bounds of `linger`. */
  discard(clock: Clock): void {
    if (this.hasEnded || this.#exchange.isGone) return;
    this.#discarding = true;
    this.#cancelLinger = linger(
      clock,
      () => this.receivedBytes,
      () => this.#exchange.giveUp(),
    );
    this.#exchange.resume();
  }
}
