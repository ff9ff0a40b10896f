// One HTTP request and its response, over HTTP/1.1 or HTTP/2. The exchange owns the response until it closes, counts
// the bytes of both bodies, and aborts its signal if the client disconnects early.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode, errorCodeHeader, isRemovedTree } from '../../base/errors.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { BufferScope } from '../../base/node/buffer-scope.js';
import type { Protection } from '../../base/store/blob-store.js';
import { refusalMark } from '../audit/audit-entry.js';
import type { Authorizer } from '../auth/authorizer.js';
import { protectionFor } from '../auth/blob-protection.js';
import { challengeFor } from '../auth/challenge.js';
import { endedLink } from '../auth/links.js';
import { anonymousPrincipal, forRequest, isLink, type Permission, type Principal } from '../auth/principal.js';
import { type CallWatch, revokedCallMillisecondsMax, type WatchOptions } from '../auth/revocation-watch.js';
import type { AuditMark, LoggedMiss } from '../common/call-log.js';
import { httpStatus, isServerFault, publicMessage, reasonHeaders, toLumeoError } from '../common/error-map.js';
import { lingerOver } from '../common/linger.js';
import type { NodeRequest, NodeResponse } from '../common/request-listener.js';
import { callRefusal } from '../rpc/call/call-refusal.js';
import type { Dialect } from './dialect.js';
import {
  type DescribeError,
  describeErrorAsJson,
  type ErrorBody,
  jsonBody,
  Refusal,
  type ResponseHeaders,
} from './response.js';

export interface ExchangeDeps {
  readonly clock: Clock;
  /** Memory that streamed bodies may use beyond their initial buffers. */
  readonly budget: ByteBudget;
  /** Memory for buffered bodies, shared with RPC messages. */
  readonly messageBudget: ByteBudget;
  /** Undefined for Cairn's own routes. */
  readonly dialect?: Dialect | undefined;
}

export class Exchange {
  method: string;
  /** The raw path, without the query. */
  path = '';
  /** Body bytes received and sent so far. */
  bytesIn = 0;
  bytesOut = 0;
  /** The time that `readBody` has spent waiting for the client. */
  waitedMilliseconds = 0;
  /** The caller's account, once it is authenticated. */
  account = '';
  /** The idle timeout for reading the body. */
  silentMillisecondsMax: number = connectionLimits.stalledBodyMillisecondsMax;
  /** Whether the body goes to a slow link. It is then not read ahead, so that its client sees the pace of that link. */
  isPaced = false;
  /** The outcome, for the log: the code of the first failure. */
  code: ErrorCode | 'ok' = 'ok';
  /** For the request's lookups, once it is admitted. */
  protection: Protection | undefined;
  /** The name of what the path identifies by id, for the audit log. */
  subjectName: string | undefined;
  /** The name that a move asks for, for the audit log. */
  newName: string | undefined;
  /** Further fields for the audit log. */
  auditDetails: AuditMark['details'] | undefined;
  miss: LoggedMiss | undefined;
  /** The cause, if the server was at fault, or if the response cannot name it. */
  fault: unknown;
  /** Builds the body of an error, except in the file API. */
  describeError: DescribeError;
  principal = anonymousPrincipal;
  /** Set if the request was refused. */
  refusal: AuditMark | undefined;
  /** Set by the reader of the body, which must then fail. */
  onRevoked: ((reason: unknown) => void) | undefined;
  /** For the response. They return to the pool when it has been sent, and its handler has ended. */
  readonly buffers = new BufferScope();
  #search = '';
  #query: URLSearchParams | undefined;
  #cancelTimeout: (() => void) | undefined;
  #abort: AbortController | undefined;
  #watch: CallWatch | undefined;
  #revocation: unknown;
  #isClosed = false;
  #clientLeft = false;
  readonly #whenClosed: Promise<void>;

  constructor(
    readonly request: NodeRequest,
    readonly response: NodeResponse,
    readonly memory: ExchangeDeps,
  ) {
    this.describeError = memory.dialect?.describeError ?? describeErrorAsJson;
    this.method = request.method ?? '';
    this.#setTarget(request.url ?? '');
    this.#whenClosed = new Promise((resolve) => {
      response.once('close', () => {
        this.#isClosed = true;
        this.#cancelTimeout?.();
        this.#watch?.stop();
        if (!response.writableFinished) {
          this.#fail('canceled');
          this.#clientLeft = true;
          this.#abort?.abort(clientLeft());
        }
        resolve();
      });
    });
    // Writes fail after the client disconnects; `close` already reports that.
    response.on('error', () => {});
    response.once('finish', () => lingerOver(request, response.statusCode, memory.clock));
  }

  /** Records the admitted caller, and ends the exchange if it loses its right. */
  admitted(
    authorizer: Pick<Authorizer, 'watch'>,
    principal: Principal,
    need: Permission,
    options?: WatchOptions,
  ): void {
    this.account = principal.name;
    this.principal = forRequest(principal, need);
    this.silentMillisecondsMax = this.isAdmitted
      ? connectionLimits.stalledBodyMillisecondsMax
      : connectionLimits.anonymousStallMillisecondsMax;
    this.protection = protectionFor(principal, (name) => this.header(name));
    this.#watch = authorizer.watch(this.principal, need, (reason) => this.#revoke(reason), options);
    if (this.#isClosed) this.#watch.stop();
  }

  /** A reader of the body calls this before it passes bytes on. See `CallWatch`. */
  confirm(): Promise<void> | undefined {
    if (this.#revocation !== undefined) throw this.#revocation;
    return this.#watch?.confirm()?.catch((error: unknown) => Promise.reject(this.#revocation ?? error));
  }

  /** An upload gets a status. A response that has begun can only be cut off. */
  #revoke(cause: unknown): void {
    // The holder of a link must not learn its maker's rights, and a browser must not ask for a password.
    this.#revocation = isLink(this.principal) ? new CairnError('permission_denied', endedLink, { cause }) : cause;
    this.#fail(errorCode(this.#revocation));
    if (this.onRevoked === undefined || this.response.headersSent) {
      this.abortResponse();
      return;
    }
    this.onRevoked(this.#revocation);
    const abortUnlessAnswered = () => this.response.writableEnded || this.abortResponse();
    this.response.once('close', this.clock.after(revokedCallMillisecondsMax, abortUnlessAnswered));
  }

  /** Whether the caller has passed a permission check. A reader of a public namespace has, without an account. */
  get isAdmitted(): boolean {
    return this.principal !== anonymousPrincipal;
  }

  markMiss(miss: LoggedMiss): void {
    this.miss = miss;
  }

  /** Turns this exchange into a GET of the URL. */
  becomeGet(url: string): void {
    this.method = 'GET';
    this.#query = undefined;
    this.#setTarget(url);
  }

  get query(): URLSearchParams {
    this.#query ??= new URLSearchParams(this.#search);
    return this.#query;
  }

  /** Aborts if the client disconnects before the response is complete. */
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

  /** Whether the response has closed after the connection had taken all of it. */
  get isSent(): boolean {
    return this.#isClosed && !this.#clientLeft;
  }

  /** Resolves when the response is closed, complete or not. */
  get whenClosed(): Promise<void> {
    return this.#whenClosed;
  }

  /** Repeated headers are joined with commas. */
  header(name: string): string | undefined {
    const value = this.request.headers[name];
    return Array.isArray(value) ? value.join(', ') : value;
  }

  /** Whether the client supports chunked responses. HTTP/1.0 does not, even if only the hop to a proxy uses it. */
  get supportsChunked(): boolean {
    return this.request.httpVersion !== '1.0' && !/(^|,)\s*1\.0\s/.test(this.header('via') ?? '');
  }

  /** Returns a `Location` relative to the request's path, because a proxy may have added a prefix. */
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

  /** Sends a complete response, and aborts it if the client takes too long to read it. */
  respond(status: number, headers: ResponseHeaders, body: Uint8Array): void {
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
    const giveUp = () => this.respondWithError(new CairnError('timeout', 'the download stalled'));
    this.#cancelTimeout = this.clock.after(connectionLimits.stalledBodyMillisecondsMax, giveUp);
  }

  /**
   * Sends an error response, with the status of the error's code unless a `Refusal` overrides it. If the response has
   * already begun, aborts it, so that a truncated body does not look complete.
   */
  respondWithError(failure: unknown): void {
    // A handler may have turned the failure of its body into another error.
    const reason = this.#revocation ?? failure;
    const { cause: error, headers, status } = reason instanceof Refusal ? reason : { cause: reason };
    const code = errorCode(error);
    this.recordFailure(error);
    if (this.response.headersSent) {
      this.abortResponse();
      return;
    }
    const always = {
      ...(code === 'unauthenticated' && { 'www-authenticate': challengeFor((name) => this.header(name)) }),
      'cache-control': 'no-store',
      ...reasonHeaders(error),
    };
    const refusal = callRefusal(this.path, this.header('content-type'), error);
    if (refusal !== undefined) {
      this.response.addTrailers({ ...refusal.trailers });
      this.respond(refusal.status, { 'content-type': refusal.contentType, ...always }, refusal.body);
      return;
    }
    const described: ErrorBody = hasNumberedErrors(this)
      ? { body: jsonBody(toLumeoError(error, this.clock.now())) }
      : this.describeError(code, publicMessage(error), error);
    const allHeaders = {
      'content-type': 'application/json',
      ...described.headers,
      ...headers,
      [errorCodeHeader]: code,
      ...always,
    };
    // Readers take a 404 for a file that never existed, and Zarr fills such a chunk with zeros.
    const usual = isRemovedTree(error) ? 410 : httpStatus(code);
    this.respond(status ?? described.status ?? usual, allHeaders, described.body);
  }

  /** Makes the error the request's outcome in logs and metrics. */
  recordFailure(error: unknown): void {
    const code = errorCode(error);
    this.#fail(code);
    this.refusal ??= refusalMark(error);
    if (isServerFault(code)) this.fault = error;
  }

  /** Destroys the HTTP/1.1 connection or resets the HTTP/2 stream. */
  abortResponse(): void {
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
  return new CairnError('canceled', 'the client disconnected');
}

/** The errors of the file API have the LumeoFS format, whichever layer produces them. */
function hasNumberedErrors({ method, path, memory }: Exchange): boolean {
  if (memory.dialect !== undefined) return false;
  if (path.startsWith('/api/') || path.startsWith('/links/upload/')) return true;
  return path.startsWith('/files/') && (method === 'PUT' || method === 'DELETE');
}
