// One request over REST and its one answer, alike on HTTP/1.1 and HTTP/2. It owns the response until that is closed,
// counts the bytes of both bodies, and aborts its signal when the client goes away before it has the whole answer.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Authorizer } from '../auth/authorizer.js';
import { challengeFor } from '../auth/challenge.js';
import type { Permission, Principal } from '../auth/principal.js';
import { httpStatus, isServerFault, publicMessage, toLumeoError } from '../common/error-map.js';
import { lingerOver } from '../common/linger.js';
import type { NodeRequest, NodeResponse } from '../common/request-listener.js';
import { callRefusal } from '../rpc/call/call-refusal.js';
import { jsonResponse, Refusal, type ResponseHeaders } from './response.js';

export interface ExchangeDeps {
  readonly clock: Clock;
  /** Memory that bodies may take beyond what each has from the start. */
  readonly budget: ByteBudget;
  /** Memory for bodies that have to be whole, shared with the messages of RPCs. */
  readonly messageBudget: ByteBudget;
}

export class Exchange {
  method: string;
  /** The path as it was sent, without the query. */
  path = '';
  /** Bytes of the request's and the answer's body so far. */
  bytesIn = 0;
  bytesOut = 0;
  /** Name of the account that makes the request, once it is known. */
  account = '';
  /** How long a read of the body waits for the client. */
  silentMillisecondsMax: number = limits.stalledBodyMillisecondsMax;
  /** The outcome, for the log: the code of the first failure. */
  code: ErrorCode | 'ok' = 'ok';
  /** The cause, when it was this server's fault. */
  fault: unknown;
  /** What an error looks like in the answer, below the file API. */
  describeError: (code: ErrorCode, message: string) => unknown = (code, message) => ({ code, message });
  #search = '';
  #query: URLSearchParams | undefined;
  #cancelTimeout: (() => void) | undefined;
  #abort: AbortController | undefined;
  #stopWatching: (() => void) | undefined;
  #isClosed = false;
  #clientLeft = false;
  readonly #whenClosed: Promise<void>;

  constructor(
    readonly request: NodeRequest,
    readonly response: NodeResponse,
    readonly memory: ExchangeDeps,
  ) {
    this.method = request.method ?? '';
    this.#setTarget(request.url ?? '');
    this.#whenClosed = new Promise((resolve) => {
      response.once('close', () => {
        this.#isClosed = true;
        this.#cancelTimeout?.();
        this.#stopWatching?.();
        if (!response.writableFinished) {
          this.#fail('canceled');
          this.#clientLeft = true;
          this.#abort?.abort(clientLeft());
        }
        resolve();
      });
    });
    // Writing fails after the client has left, which `close` tells already.
    response.on('error', () => {});
    response.once('finish', () => lingerOver(request, response.statusCode, memory.clock));
  }

  /** Records the caller that the gate has admitted. The exchange is broken off if the caller loses the right. */
  admitted(authorizer: Pick<Authorizer, 'watch'>, principal: Principal, need: Permission): void {
    this.account = principal.name;
    if (this.#isClosed) return;
    this.#stopWatching = authorizer.watch(principal, need, () => {
      this.#fail('unauthenticated');
      this.breakOff();
    });
  }

  /** From now on this is a GET of what its body has named. */
  becomeGet(url: string): void {
    this.method = 'GET';
    this.#query = undefined;
    this.#setTarget(url);
  }

  get query(): URLSearchParams {
    this.#query ??= new URLSearchParams(this.#search);
    return this.#query;
  }

  /** Aborts when the client is gone before it had its whole answer. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#clientLeft) this.#abort.abort(clientLeft());
    }
    return this.#abort.signal;
  }

  /** Whether the signal has aborted. Checking this does not create an AbortSignal. */
  get aborted(): boolean {
    return this.#clientLeft;
  }

  /** Resolves when nothing more can be sent, whether the answer is complete or not. */
  get whenClosed(): Promise<void> {
    return this.#whenClosed;
  }

  /** A request header that may appear once; joined when it came several times. */
  header(name: string): string | undefined {
    const value = this.request.headers[name];
    return Array.isArray(value) ? value.join(', ') : value;
  }

  /** Whether the client knows chunked answers. HTTP/1.0 has none, also where it is spoken only with a proxy in front. */
  get knowsChunks(): boolean {
    return this.request.httpVersion !== '1.0' && !/(^|,)\s*1\.0\s/.test(this.header('via') ?? '');
  }

  /** A `Location` for a path of ours, relative to this request's: a proxy may have put a prefix in front of both. */
  locationOf(path: string): string {
    const directory = this.path.slice(0, this.path.lastIndexOf('/') + 1);
    return path.startsWith(directory) ? path.slice(directory.length) : path;
  }

  get clock(): Clock {
    return this.memory.clock;
  }

  get expectsContinue(): boolean {
    return /\b100-continue\b/i.test(this.header('expect') ?? '');
  }

  /** Sends the whole answer at once, and breaks it off when the client takes too long to receive it. */
  answer(status: number, headers: ResponseHeaders, body: Uint8Array): void {
    if (this.aborted) return;
    const withLength = status === 204 || status === 304 ? headers : { 'content-length': body.length, ...headers };
    this.response.writeHead(status, withLength);
    if (this.method === 'HEAD' || body.length === 0) {
      this.response.end();
      return;
    }
    this.bytesOut += body.length;
    this.response.end(body);
    // The kernel usually accepts a small response immediately, and a timer would cost more than the write.
    if (this.response.writableFinished) return;
    const giveUp = () => this.answerError(new CairnError('timeout', 'the download stalled'));
    this.#cancelTimeout = this.clock.after(limits.stalledBodyMillisecondsMax, giveUp);
  }

  /**
   * Answers with an error, or breaks the answer off when it has begun: a short body must not look like a whole one. The
   * status is that of the error's code, unless a `Refusal` names another.
   */
  answerError(reason: unknown): void {
    const { cause: error, headers, status } = reason instanceof Refusal ? reason : { cause: reason };
    const code = errorCode(error);
    this.#fail(code);
    if (isServerFault(code)) this.fault = error;
    if (this.response.headersSent) {
      this.breakOff();
      return;
    }
    const always = {
      ...(code === 'unauthenticated' && { 'www-authenticate': challengeFor((name) => this.header(name)) }),
      'cache-control': 'no-store',
    };
    const refusal = callRefusal(this.path, this.header('content-type'), error);
    if (refusal !== undefined) {
      this.response.addTrailers({ ...refusal.trailers });
      this.answer(refusal.status, { 'content-type': refusal.contentType, ...always }, refusal.body);
      return;
    }
    const value = this.path.startsWith(numberedErrorsPath)
      ? toLumeoError(error, this.clock.now())
      : this.describeError(code, publicMessage(error));
    const answer = jsonResponse(status ?? httpStatus(code), value, { ...headers, ...always });
    this.answer(answer.status, answer.headers, answer.body);
  }

  /** Ends the connection (HTTP/1.1) or the stream (HTTP/2) with the answer incomplete. */
  breakOff(): void {
    this.response.destroy();
  }

  #setTarget(url: string): void {
    const pathEnd = url.indexOf('?');
    this.path = pathEnd < 0 ? url : url.slice(0, pathEnd);
    this.#search = pathEnd < 0 ? '' : url.slice(pathEnd + 1);
  }

  #fail(code: ErrorCode): void {
    if (this.code === 'ok') this.code = code;
  }
}

function clientLeft(): CairnError {
  return new CairnError('canceled', 'the client went away');
}

/** Below this path errors have the form of the LumeoFS API, whichever part of the server refuses. */
const numberedErrorsPath = '/api/';
