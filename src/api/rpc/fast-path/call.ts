// One call on the lane. It begins with its headers, and ends with its answer, its deadline, the caller's leaving or the server's
// shutdown, whichever comes first. It is recorded once, when its exchange is closed.

import { Code } from '@connectrpc/connect';
import type { BufferPool } from '../../../base/async/buffer-pool.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Principal } from '../../auth/principal.js';
import type { ErrorContext } from '../../common/error-map.js';
import { callerStalled } from '../../flow/cut-off.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import type { BatchCall } from '../blobs/batch-call.js';
import { type CallSignal, refusalOf } from '../call/call-ending.js';
import { callRecorder } from '../call/call-recorder.js';
import type { CallState } from '../call/call-state.js';
import { MessageCost, type MessageLimitTable, messageLimitsOf } from '../call/message-limits.js';
import type { AnswerEnd, LaneProtocol } from '../call/protocols.js';
import type { RpcDeps } from '../call/rpc-deps.js';
import type { LaneExchange } from './exchange.js';
import { RequestEnvelopes } from './request-envelopes.js';

export class LaneCall implements CallSignal {
  readonly envelopes: RequestEnvelopes;
  /** Whether the call has to end before it is answered, and why. */
  aborted = false;
  reason: unknown;
  readonly #deps: RpcDeps;
  readonly #spares: BufferPool;
  readonly #exchange: LaneExchange;
  readonly #protocol: LaneProtocol;
  readonly #state: CallState;
  /** Called when all of the answer has left, so that its memory may be used again. */
  whenSent: (() => void) | undefined;
  /** What messages are charged to, and answers that are put together from blobs. */
  readonly held: HeldBytes;
  readonly messageCost: MessageCost;
  #controller: AbortController | undefined;
  #wake: (() => void) | undefined;
  #hasBegun = false;
  #hasEnded = false;
  #hasStalled = false;
  #sentBytes = 0;
  /** The memory from `lendMemory` that holds the answer. */
  #lent: Uint8Array | undefined;
  /** All of the response has left. */
  #isSent = false;
  /** The bytes that had moved at the last check of progress, if the call was waiting for its caller then. */
  #waitingAtBytes: number | undefined;

  constructor(
    deps: RpcDeps,
    spares: BufferPool,
    exchange: LaneExchange,
    protocol: LaneProtocol,
    { name: method, messageLimits }: { readonly name: string; readonly messageLimits?: MessageLimitTable },
    closed: () => void,
  ) {
    this.#deps = deps;
    this.#spares = spares;
    this.#exchange = exchange;
    this.#protocol = protocol;
    this.#state = { id: deps.nextCallId(), method, account: '', code: undefined };
    this.held = new HeldBytes(deps.messageBudget);
    this.messageCost = new MessageCost(messageLimitsOf(method, messageLimits), this.held);
    this.envelopes = new RequestEnvelopes(exchange, this.messageCost.limits);
    const record = callRecorder(deps, this.#state, { peer: exchange.connection.peer, protocol: protocol.name });
    const { envelopes } = this;
    exchange.listen({
      data: (piece) => envelopes.take(piece),
      end: () => envelopes.end(),
      closed: () => {
        closed();
        this.held.release();
        envelopes.close();
        if (!this.#hasEnded) this.abort(undefined);
        record(this.#hasEnded, envelopes.receivedBytes, this.#sentBytes);
      },
    });
  }

  /** Notes the account that makes the call. */
  admitted({ name }: Principal): void {
    this.#state.account = name;
  }

  /** The budget for memory beyond what every call has from the start, and the clock. */
  get memory(): Pick<RpcDeps, 'budget' | 'clock'> {
    const { budget, clock } = this.#deps;
    return { budget, clock };
  }

  /** For translating the errors of single items. */
  get errors(): ErrorContext {
    const { id: callId, method } = this.#state;
    return { logger: this.#deps.logger, method, callId, outOfRange: Code.OutOfRange };
  }

  /** What a batch needs to know of this call. */
  get batch(): BatchCall {
    return { signal: this.signal, errors: this.errors, json: false, held: this.held };
  }

  /** For code that needs an AbortSignal; created when it is first asked for. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.aborted) this.#controller.abort(this.reason);
    }
    return this.#controller.signal;
  }

  /** Makes the call end: what it does next fails. The first reason stays. */
  abort(reason: unknown): void {
    if (this.aborted || this.#hasEnded) return;
    this.aborted = true;
    this.reason = reason;
    this.envelopes.fail(callEnded(reason));
    this.#controller?.abort(reason);
    this.#awaken();
  }

  /**
   * Ends the call if it has waited for its caller since the last check and no byte has moved. Otherwise it could keep its memory and its
   * open files for as long as the connection lives. With `mayBeIdle` the caller need not send a next message.
   */
  checkProgress(mayBeIdle: boolean): void {
    const { envelopes } = this;
    const movedBytes = envelopes.receivedBytes + this.#sentBytes;
    const awaitsRequest = envelopes.awaitsSender && (envelopes.reader.isInside || !mayBeIdle);
    const isWaiting = this.#hasEnded || this.#wake !== undefined || awaitsRequest;
    const hasStalled = isWaiting && movedBytes === this.#waitingAtBytes;
    this.#waitingAtBytes = isWaiting ? movedBytes : undefined;
    if (!hasStalled) return;
    this.#hasStalled = true;
    if (!this.#hasEnded) {
      this.abort(callerStalled());
      return;
    }
    if (!this.#isSent) this.#state.code = 'deadline_exceeded';
    this.#exchange.destroy();
  }

  throwIfAborted(): void {
    if (this.aborted) throw callEnded(this.reason);
  }

  #awaken(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  /**
   * Sends bytes together. Resolves when they have left, so that their memory may be used again; or when the call has to
   * end, and they may still be on their way.
   */
  send(pieces: readonly Uint8Array[]): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      if (this.aborted) this.#awaken();
      else this.#write(pieces, () => this.#awaken());
    });
  }

  #write(pieces: readonly Uint8Array[], written: () => void): void {
    this.#begin();
    this.#count(pieces);
    this.#exchange.write(pieces, written);
  }

  #count(pieces: readonly Uint8Array[]): void {
    for (const piece of pieces) this.#sentBytes += piece.length;
  }

  #begin(): void {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    this.#exchange.begin(this.#protocol.contentType);
  }

  /** Memory for all of a small answer, its envelope included; taken back when the answer has left. */
  lendMemory(length: number): Uint8Array {
    this.#lent ??= this.#spares.take(length);
    return this.#lent;
  }

  /** Ends the answer successfully, after these last bytes. */
  succeed(pieces: readonly Uint8Array[]): void {
    this.#state.code = 'ok';
    this.#end(pieces, this.#protocol.end(undefined));
  }

  /** Answers with an error, after whatever was sent before it. */
  fail(error: unknown): void {
    this.#end([], this.#protocol.end(refusalOf(this.#deps, this.#state, error, this)));
  }

  #end(pieces: readonly Uint8Array[], last: AnswerEnd): void {
    this.#hasEnded = true;
    if (this.#exchange.isGone) {
      this.#exchange.destroy();
      return;
    }
    if (this.#hasStalled && this.#hasBegun) {
      // A caller that does not take the bytes on their way would not take an end behind them.
      this.#exchange.destroy();
      return;
    }
    this.#begin();
    const before = this.#sentBytes;
    this.#count(pieces);
    // Every call may hold a short response without a charge.
    if (!this.aborted && this.#sentBytes - before <= limits.firstReadBytes) this.held.release();
    if (last.bytes !== undefined) this.#count([last.bytes]);
    this.#exchange.end(pieces, last, () => {
      // Not before: the bytes of an answer that is broken off may still be on their way.
      if (this.#lent !== undefined) this.#spares.give(this.#lent);
      this.whenSent?.();
      this.#isSent = true;
      this.envelopes.discard(this.#deps.clock);
    });
  }
}

/** The error of everything that the call still waits for when it has to end. */
function callEnded(reason: unknown): CairnError {
  return new CairnError('canceled', 'the call was canceled', { cause: reason });
}
