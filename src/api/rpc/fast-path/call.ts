// One call on the fast path. It ends with its response, its deadline, a disconnect or the server's shutdown, whichever
// comes first. It is recorded once, when its exchange closes.

import { Code } from '@connectrpc/connect';
import type { BufferPool } from '../../../base/async/buffer-pool.js';
import type { Protection } from '../../../base/blob-store.js';
import type { ResponseCompression } from '../../../base/envelope.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { protectionFor } from '../../auth/blob-protection.js';
import { anonymousPrincipal, type Principal } from '../../auth/principal.js';
import type { ErrorContext } from '../../common/error-map.js';
import { isTrailersOnly } from '../../common/trailers-only.js';
import { callerStalled } from '../../flow/cut-off.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import type { BatchCall } from '../blobs/batch-call.js';
import { type CallSignal, refusalOf } from '../call/call-ending.js';
import { callRecorder } from '../call/call-recorder.js';
import type { CallState } from '../call/call-state.js';
import { compressEnvelopes, responseCompression } from '../call/message-compression.js';
import { MessageCost, type MessageLimitTable, messageLimitsOf } from '../call/message-limits.js';
import type { ResponseEnd, StreamingProtocol } from '../call/protocols.js';
import type { RpcDeps } from '../call/rpc-deps.js';
import type { FastPathExchange } from './exchange.js';
import { RequestEnvelopes } from './request-envelopes.js';

export class FastPathCall implements CallSignal {
  readonly envelopes: RequestEnvelopes;
  /** Whether the call was aborted before its response ended, and why. */
  aborted = false;
  reason: unknown;
  /** For the call's lookups, once it is admitted. */
  protection: Protection | undefined;
  principal = anonymousPrincipal;
  readonly #deps: RpcDeps;
  readonly #pool: BufferPool;
  readonly #exchange: FastPathExchange;
  readonly #protocol: StreamingProtocol;
  readonly #state: CallState;
  /** Called when the whole response has been sent, so that its memory can be reused. */
  whenSent: (() => void) | undefined;
  /** Charged with request messages and with buffered responses. */
  readonly held: HeldBytes;
  readonly messageCost: MessageCost;
  /** Set if the client has asked for zstd in the response. */
  readonly compression: ResponseCompression | undefined;
  #controller: AbortController | undefined;
  #wake: (() => void) | undefined;
  #hasBegun = false;
  #hasEnded = false;
  #hasStalled = false;
  #sentBytes = 0;
  /** The buffer from `lendMemory`. */
  #lent: Uint8Array | undefined;
  #isSent = false;
  /** The byte count at the last progress check, if the call was waiting for the client then. */
  #waitingAtBytes: number | undefined;

  constructor(
    deps: RpcDeps,
    pool: BufferPool,
    exchange: FastPathExchange,
    protocol: StreamingProtocol,
    { name: method, messageLimits }: { readonly name: string; readonly messageLimits?: MessageLimitTable },
    closed: () => void,
  ) {
    this.#deps = deps;
    this.#pool = pool;
    this.#exchange = exchange;
    this.#protocol = protocol;
    this.compression = responseCompression(exchange.headers, protocol);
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

  admitted(principal: Principal): void {
    this.principal = principal;
    this.#state.account = principal.name;
    this.protection = protectionFor(principal, (name) => this.#exchange.headers[name]);
  }

  /** The dependencies of streaming buffers. */
  get memory(): Pick<RpcDeps, 'budget' | 'clock'> {
    const { budget, clock } = this.#deps;
    return { budget, clock };
  }

  /** For translating the errors of individual items. */
  get errors(): ErrorContext {
    const { id: callId, method } = this.#state;
    return { logger: this.#deps.logger, method, callId, outOfRange: Code.OutOfRange };
  }

  get batch(): BatchCall {
    return { signal: this.signal, errors: this.errors, json: false, held: this.held };
  }

  /** Created lazily, since most calls do not need it. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.aborted) this.#controller.abort(this.reason);
    }
    return this.#controller.signal;
  }

  /** Makes the call's next step fail. The first reason wins. */
  abort(reason: unknown): void {
    if (this.aborted || this.#hasEnded) return;
    this.aborted = true;
    this.reason = reason;
    this.envelopes.fail(callEnded(reason));
    this.#controller?.abort(reason);
    this.#awaken();
  }

  /**
   * Ends the call if it has been waiting for the client since the last check without progress. Otherwise it could hold
   * memory and open files for the life of the connection. With `mayBeIdle`, the client may pause between messages.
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
   * Sends whole envelopes, compressed if the client has asked for that. Resolves when the pieces' memory can be reused,
   * or on abort, when it may still be in use.
   */
  send(pieces: readonly Uint8Array[]): Promise<void> {
    if (this.compression !== 'all') return this.#send(pieces);
    return compressEnvelopes(pieces).then((envelopes) => this.#send(envelopes));
  }

  #send(pieces: readonly Uint8Array[]): Promise<void> {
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
    const { contentType, encodingHeader } = this.#protocol;
    this.#exchange.begin(contentType, this.compression && encodingHeader);
  }

  /** Returns a pooled buffer for a whole small response. It goes back to the pool when the response has been sent. */
  lendMemory(length: number): Uint8Array {
    this.#lent ??= this.#pool.take(length);
    return this.#lent;
  }

  /** Sends the last pieces and a success status. */
  succeed(pieces: readonly Uint8Array[]): void {
    this.#state.code = 'ok';
    this.#end(pieces, this.#protocol.end(undefined));
  }

  /** Ends the response with an error status. */
  fail(error: unknown): void {
    this.#end([], this.#protocol.end(refusalOf(this.#deps, this.#state, error, this)));
  }

  #end(pieces: readonly Uint8Array[], last: ResponseEnd): void {
    this.#hasEnded = true;
    if (this.#exchange.isGone) {
      this.#exchange.destroy();
      return;
    }
    if (this.#hasStalled && this.#hasBegun) {
      // A client that has stopped reading would not read the status either.
      this.#exchange.destroy();
      return;
    }
    const before = this.#sentBytes;
    this.#count(pieces);
    // Short responses are not charged to the budget.
    if (!this.aborted && this.#sentBytes - before <= limits.firstReadBytes) this.held.release();
    if (last.bytes !== undefined) this.#count([last.bytes]);
    const sent = () => {
      // Only now is the buffer safe to reuse: the bytes of an aborted response may still be queued.
      if (this.#lent !== undefined) this.#pool.give(this.#lent);
      this.whenSent?.();
      this.#isSent = true;
      this.envelopes.discard(this.#deps.clock);
    };
    if (!this.#hasBegun && last.trailers !== undefined && isTrailersOnly(this.#exchange.headers, last.trailers)) {
      const headers = { 'content-type': this.#protocol.contentType, ...last.trailers };
      this.#exchange.respond({ status: 200, headers, body: [] }, sent);
      return;
    }
    this.#begin();
    this.#exchange.end(pieces, last, sent);
  }
}

/** The error for pending operations of an aborted call. */
function callEnded(reason: unknown): CairnError {
  return new CairnError('canceled', 'the call was canceled', { cause: reason });
}
