// Buffers the envelopes of a request as they arrive. The consumer takes them when `watch` calls it. Above a limit of unconsumed
// bytes the sender gets backpressure. After the call has ended, the rest is discarded.

import type { Clock } from '../../../base/clock.js';
import { callLimits } from '../../../base/limits/call.js';
import type { EnvelopeReader } from '../../../base/node/envelope-reader.js';
import { requestInterrupted } from '../../flow/cut-off.js';
import { envelopeReader, incompleteEnvelope } from '../call/envelope-reader.js';
import { type MessageLimits, refuseLongBody } from '../call/message-limits.js';
import type { WebTextDecoder } from '../call/web-text.js';
import type { FastPathExchange } from './exchange.js';

export class RequestEnvelopes {
  receivedBytes = 0;
  hasEnded = false;
  readonly reader: EnvelopeReader;
  #onChange: (() => void) | undefined;
  readonly #exchange: FastPathExchange;
  readonly #text: WebTextDecoder | undefined;
  #failure: { readonly reason: unknown } | undefined;
  #discarding = false;
  #isPaused = false;

  constructor(exchange: FastPathExchange, ofMethod: MessageLimits, text: WebTextDecoder | undefined) {
    this.#text = text;
    this.#exchange = exchange;
    this.reader = envelopeReader(ofMethod);
  }

  /** Replaces the function that is called when bytes arrive, or the request ends or fails. It must not throw. */
  watch(onChange: (() => void) | undefined): void {
    this.#onChange = onChange;
  }

  /** Calls the watcher, which has waited for something other than bytes. */
  wake(): void {
    this.#onChange?.();
  }

  /** Whether more bytes are expected and the sender is not paused. */
  get awaitsSender(): boolean {
    return !this.hasEnded && !this.#isPaused;
  }

  /** The piece need not outlive the call. */
  take(piece: Uint8Array): void {
    this.receivedBytes += piece.length;
    if (this.#discarding) return;
    try {
      this.reader.push(this.#text?.push(piece) ?? piece);
    } catch (error) {
      this.fail(error);
    }
    this.#onChange?.();
    this.reader.keep();
    if (this.reader.heldBytes < callLimits.fastPathHeldBytesMax) return;
    this.#isPaused = true;
    this.#exchange.pause();
  }

  end(): void {
    this.hasEnded = true;
    try {
      this.#text?.end();
    } catch (error) {
      this.fail(error);
    }
    this.#onChange?.();
  }

  /** Called when the exchange closes. Fails an incomplete request. */
  close(): void {
    if (!this.hasEnded) this.fail(requestInterrupted());
  }

  /** Makes every later read fail. The first reason wins. */
  fail(reason: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure = { reason };
    this.#onChange?.();
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.reason;
  }

  /** Call after taking bytes. The sender stays paused while too many are left. */
  resume(): void {
    this.reader.keep();
    if (this.reader.heldBytes >= callLimits.fastPathHeldBytesMax) {
      this.#exchange.credit?.(this.reader.heldBytes);
      return;
    }
    this.#isPaused = false;
    this.#exchange.resume();
  }

  /** Returns false at the end, and undefined if more bytes are needed. Throws if the head is truncated. */
  nextHead(): boolean | undefined {
    this.throwIfFailed();
    if (this.reader.readHead()) return true;
    if (!this.hasEnded) return undefined;
    if (this.reader.isInside) throw incompleteEnvelope();
    return false;
  }

  /** Takes up to `bytesMax` bytes of the current message; undefined if none have arrived. Requires that some remain. */
  nextRun(bytesMax: number): Uint8Array | undefined {
    this.throwIfFailed();
    const run = this.reader.takeRun(bytesMax);
    if (run === undefined && this.hasEnded) throw incompleteEnvelope();
    return run;
  }

  /** Takes the next bytes of a body without envelopes; undefined if none have arrived. Throws if it is too long. */
  nextUnframedRun(ofMethod: MessageLimits): Uint8Array | undefined {
    this.throwIfFailed();
    refuseLongBody(ofMethod, Number(this.#exchange.headers['content-length']), this.receivedBytes);
    return this.reader.takeUnframed();
  }

  /** The most bytes that a body without envelopes can have. */
  unframedBytesMax({ bytesMax }: MessageLimits): number {
    return this.hasEnded ? this.receivedBytes : Number(this.#exchange.headers['content-length']) || bytesMax;
  }

  /** Drops the buffered bytes, and all that follow. Pauses the sender until `linger`. */
  discard(): void {
    this.#discarding = true;
    this.#onChange = undefined;
    this.reader.clear();
    if (!this.hasEnded) this.#exchange.pause();
  }

  /** After `discard`: resumes the sender, and terminates the request if it exceeds the limits of `linger`. */
  linger(clock: Clock): void {
    if (this.hasEnded || this.#exchange.isGone) return;
    this.#exchange.linger(clock, () => this.receivedBytes);
    this.#exchange.resume();
  }
}
