// One call on the fast path. It ends with its response, its deadline, a disconnect or the server's shutdown, whichever
// comes first. It is recorded once, when its exchange closes.

import type { IncomingHttpHeaders } from 'node:http';
import type { DescMethod } from '@bufbuild/protobuf';
import { Code, type ConnectError } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import { memoryLimits } from '../../../base/limits/memory.js';
import type { ResponseCompression } from '../../../base/network/envelope.js';
import { BufferScope } from '../../../base/node/buffer-scope.js';
import type { Protection } from '../../../base/store/blob-store.js';
import { protectionFor } from '../../auth/blob-protection.js';
import { nodeTokenHeader } from '../../auth/node-tokens.js';
import { anonymousPrincipal, forRequest, type Principal } from '../../auth/principal.js';
import { revokedCallMillisecondsMax } from '../../auth/revocation-watch.js';
import type { AuditMark, LoggedMiss } from '../../common/call-log.js';
import type { ErrorContext } from '../../common/error-map.js';
import { callerStalled } from '../../flow/cut-off.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import type { SpoolFile } from '../../flow/message-spool.js';
import type { BatchCall } from '../blobs/batch-call.js';
import { type CallSignal, refusalOf } from '../call/call-ending.js';
import { callRecorder } from '../call/call-recorder.js';
import { revocationStatus } from '../call/call-revocation.js';
import type { CallState } from '../call/call-state.js';
import { compressEnvelopes, responseCompression } from '../call/message-compression.js';
import { MessageCost } from '../call/message-limits.js';
import { messageLimitsOf, permissionOfMethod } from '../call/method-rules.js';
import type { RpcProtocol } from '../call/protocols.js';
import type { RpcDeps } from '../call/rpc-deps.js';
import { WebTextDecoder } from '../call/web-text.js';
import type { FastPathExchange } from './exchange.js';
import { RequestEnvelopes } from './request-envelopes.js';
import { type ResponseMetadata, ResponseWriter } from './response-writer.js';

interface CalledMethod {
  readonly name: string;
  readonly json?: DescMethod;
}

export class FastPathCall implements CallSignal {
  readonly envelopes: RequestEnvelopes;
  /** Whether the call was aborted before its response ended, and why. */
  aborted = false;
  reason: unknown;
  /** For the call's lookups, once it is admitted. */
  protection: Protection | undefined;
  principal = anonymousPrincipal;
  readonly #deps: RpcDeps;
  readonly #exchange: FastPathExchange;
  readonly #protocol: RpcProtocol;
  readonly #response: ResponseWriter;
  readonly #state: CallState;
  /** For the response. They return to the pool when it has been sent. */
  readonly buffers = new BufferScope();
  /** Charged with request messages and with buffered responses. */
  readonly held: HeldBytes;
  readonly messageCost: MessageCost;
  /** Set if the client has asked for zstd in the response. */
  readonly compression: ResponseCompression | undefined;
  /** The method's descriptor, if the call uses JSON. */
  readonly json: CalledMethod['json'];
  #controller: AbortController | undefined;
  #wake: (() => void) | undefined;
  #hasEnded = false;
  #isClosed = false;
  #hasStalled = false;
  #isAdmitted = false;
  /** Set while the call counts towards the limit on requests without valid credentials. */
  #leaveAnonymous: (() => void) | undefined;
  #isSent = false;
  /** The byte count at the last progress check, if the call was waiting for the client then. */
  #waitingAtBytes: number | undefined;

  constructor(
    deps: RpcDeps,
    exchange: FastPathExchange,
    protocol: RpcProtocol,
    { name: method, json }: CalledMethod,
    closed: () => void,
  ) {
    this.#deps = deps;
    this.#exchange = exchange;
    this.#protocol = protocol;
    this.compression = responseCompression(exchange.headers, protocol);
    this.json = protocol.format === 'json' ? json : undefined;
    this.#response = new ResponseWriter(exchange, protocol, this.compression !== undefined, this.json?.output);
    this.#state = { id: deps.nextCallId(), method, account: '', code: undefined };
    this.held = new HeldBytes(deps.messageBudget, deps.clock, exchange.headers[nodeTokenHeader] !== undefined);
    this.messageCost = new MessageCost(messageLimitsOf(method), this.held);
    const text = protocol.format === 'base64' ? new WebTextDecoder() : undefined;
    this.envelopes = new RequestEnvelopes(exchange, this.messageCost.limits, text);
    const record = callRecorder(deps, this.#state, { peer: exchange.connection.peer, protocol: protocol.name });
    const { envelopes } = this;
    exchange.listen({
      data: (piece) => envelopes.take(piece),
      end: () => envelopes.end(),
      closed: () => {
        closed();
        this.#leaveAnonymous?.();
        this.#isClosed = true;
        envelopes.close();
        // A method that is still running has its request in memory.
        if (this.#hasEnded) this.held.release();
        else this.abort(undefined);
        if (!exchange.isResponseSent) this.buffers.end(false);
        record(this.#hasEnded, envelopes.receivedBytes, this.#response.sentBytes);
      },
    });
  }

  admitted(principal: Principal): void {
    this.#isAdmitted = true;
    this.principal = forRequest(principal, permissionOfMethod(this.#state.method));
    this.#state.caller = this.principal;
    this.#state.account = principal.name;
    this.protection = protectionFor(principal, (name) => this.#exchange.headers[name]);
  }

  get requestHeaders(): IncomingHttpHeaders {
    return this.#exchange.headers;
  }

  /** The headers may change until the first message, and the trailers until the end. */
  setMetadata(metadata: ResponseMetadata): void {
    this.#response.metadata = metadata;
  }

  markForAudit(mark: AuditMark): void {
    this.#state.audit = mark;
  }

  markMiss(miss: LoggedMiss): void {
    this.#state.miss = miss;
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
    return {
      signal: this.signal,
      principal: this.principal,
      errors: this.errors,
      json: this.json !== undefined,
      held: this.held,
    };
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
    this.held.cancel();
    this.envelopes.fail(callEnded(reason));
    this.#controller?.abort(reason);
    this.#awaken();
  }

  revoke(reason: unknown): void {
    this.abort(revocationStatus(reason));
    this.#deps.clock.after(revokedCallMillisecondsMax, () => {
      if (!this.#isClosed) this.#exchange.destroy();
    });
  }

  /**
   * Ends the call if it has been waiting for the client since the last check without progress. Otherwise it could hold
   * memory and open files for the life of the connection. With `mayBeIdle`, the client may pause between messages.
   */
  checkProgress(mayBeIdle: boolean): void {
    const { envelopes } = this;
    const movedBytes = envelopes.receivedBytes + this.#response.sentBytes;
    // A node's upload pauses for as long as its client's next part takes.
    const isFromNode = this.#exchange.headers[nodeTokenHeader] !== undefined;
    const awaitsRequest = envelopes.awaitsSender && (envelopes.reader.isInside || !(mayBeIdle || isFromNode));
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

  /** Whether a message may be sent in parts, and a failure can still follow it. */
  get canSendParts(): boolean {
    return this.#protocol.hasEnvelopes && this.#protocol.format === undefined;
  }

  /** Like `send`, for parts of an envelope, which stay uncompressed. */
  sendParts(parts: readonly Uint8Array[]): Promise<void> {
    return this.#send(parts, 'writeBody');
  }

  #send(pieces: readonly Uint8Array[], method: 'write' | 'writeBody' = 'write'): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      if (this.aborted) this.#awaken();
      else this.#response[method](pieces, () => this.#awaken());
    });
  }

  /** Copies a long unary response to a file, in case its client is slow. Undefined if it must be sent from memory. */
  async spoolResponse(pieces: readonly Uint8Array[]): Promise<SpoolFile | undefined> {
    if (lengthOf(pieces) <= 2 * memoryLimits.firstReadBytes) return undefined;
    const body = this.#response.bodyOf(pieces);
    const file = await this.#deps.spool?.create(lengthOf(body));
    try {
      await file?.append(body);
      return file;
    } catch {
      file?.close();
      return undefined;
    }
  }

  /** Frees the call's memory, sends the response of `spoolResponse` without its status, and closes the file. */
  async sendSpooled(file: SpoolFile): Promise<void> {
    this.buffers.end(true);
    this.held.release();
    const buffer = new Uint8Array(memoryLimits.firstReadBytes);
    try {
      for (let at = 0; at < file.length; at += buffer.length) {
        const piece = buffer.subarray(0, file.length - at);
        await file.read(piece);
        await this.#send([piece], 'writeBody');
        this.throwIfAborted();
      }
    } catch (error) {
      // A status cannot follow a part of a message.
      if (this.#response.hasBegun) this.#exchange.destroy();
      throw error;
    } finally {
      file.close();
    }
  }

  /** Sends the last pieces and a success status. */
  succeed(pieces: readonly Uint8Array[]): void {
    this.#state.code = 'ok';
    this.#end(pieces, undefined);
  }

  /** Ends the response with an error status. */
  fail(error: unknown): void {
    const refusal = refusalOf(this.#deps, this.#state, error, this);
    if (!this.#isAdmitted && refusal.code !== Code.PermissionDenied) this.#countAnonymous();
    this.#end([], refusal);
  }

  /** A client can hold a refusal open by not reading its body. That of gRPC has none. */
  #countAnonymous(): void {
    const exchange = this.#exchange;
    if (exchange.isGone || this.#protocol.name === 'grpc') return;
    this.#leaveAnonymous = this.#deps.anonymous.enter(exchange.connection.address, () => exchange.destroy());
  }

  #end(pieces: readonly Uint8Array[], error: ConnectError | undefined): void {
    this.#hasEnded = true;
    if (this.#isClosed) this.held.release();
    this.envelopes.discard();
    if (this.#exchange.isGone) {
      this.#exchange.destroy();
      return;
    }
    if (this.#hasStalled && this.#response.hasBegun) {
      // A client that has stopped reading would not read the status either.
      this.#exchange.destroy();
      return;
    }
    // Short responses are not charged to the budget.
    if (!this.aborted && lengthOf(pieces) <= memoryLimits.firstReadBytes) this.held.release();
    this.#response.end(pieces, error, () => {
      this.buffers.end(true);
      this.#isSent = true;
      this.envelopes.linger(this.#deps.clock);
    });
  }
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/** The error for pending operations of an aborted call. */
function callEnded(reason: unknown): CairnError {
  return new CairnError('canceled', 'the call was canceled', { cause: reason });
}
