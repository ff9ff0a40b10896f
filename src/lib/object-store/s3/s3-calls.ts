// Signed requests to one bucket, retried until they succeed or time out. Corrects for clock skew and replaces expired
// credentials. Errors name the bucket and its endpoint, but never credentials.

import { createHash } from 'node:crypto';
import type { Agent } from 'node:http';
import aws4 from 'aws4';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { formatTime, parseTime } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { RenewedKeys } from './access-keys.js';
import { type AttemptDeps, FailedAttempt, withRetries } from './attempts.js';
import type { BucketAddress } from './bucket-address.js';
import { exchange, type HttpBody, openAgent, type S3Response, sizeOf } from './exchange.js';
import { RefusedCall, refusalError, refusalIn } from './refusal.js';

export interface S3Deps extends AttemptDeps {
  readonly address: BucketAddress;
  readonly keys: RenewedKeys;
}

export interface S3Request {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE';
  /** The object's name; omitted for requests on the bucket itself. */
  readonly name?: string | undefined;
  readonly query?: Readonly<Record<string, string>> | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: HttpBody | undefined;
  /** The maximum expected response size, which extends the timeout. */
  readonly responseBytes?: number | undefined;
  /** Whether this uploads a large object or a part of one. Such requests use a separate connection pool. */
  readonly isPart?: boolean | undefined;
}

export class S3Calls {
  readonly #agent: Agent;
  readonly #partAgent: Agent;
  readonly #inFlight = new Set<AbortController>();
  #isClosed = false;
  /** The server's clock minus the local one, in milliseconds. */
  #clockOffset = 0;

  constructor(private readonly deps: S3Deps) {
    this.#agent = openAgent(deps.address.origin, limits.objectConnectionsCountMax);
    this.#partAgent = openAgent(deps.address.origin, limits.objectPartConnectionsCountMax);
  }

  /** The bucket and its server, for errors. */
  get #place(): string {
    const { bucket, origin } = this.deps.address;
    return `bucket ${bucket} at ${origin.origin}`;
  }

  /**
   * Returns the result of `accept` for a successful response; if it throws a `FailedAttempt`, the request is retried.
   * Fails with a `RefusedCall` on a permanent error, or with `unavailable` if no attempt succeeds in time.
   */
  async call<T>(request: S3Request, accept: (response: S3Response) => T, signal?: AbortSignal): Promise<T> {
    throwIfCanceled(signal);
    if (this.#isClosed) throw this.#closed();
    if (this.#inFlight.size >= limits.objectCallsCountMax) {
      throw new CairnError('overloaded', `${this.#place}: too many requests are in flight`);
    }
    const ending = new AbortController();
    const cancel = () => ending.abort(new CairnError('canceled', 'canceled', { cause: signal?.reason }));
    signal?.addEventListener('abort', cancel);
    this.#inFlight.add(ending);
    const { body = [], responseBytes = 0 } = request;
    const stopTimer = this.deps.clock.after(millisecondsFor(sizeOf(body) + responseBytes), () =>
      ending.abort(new FailedAttempt('the request timed out')),
    );
    try {
      const hash = await this.#hashBody(body);
      const attempt = (idleTimeout: number) => this.#attempt(request, hash, accept, idleTimeout, ending.signal);
      // Exclude the response size, which is only an upper bound: a small read would retry a dead server for minutes.
      return await withRetries(this.deps, ending.signal, attempt, millisecondsFor(sizeOf(body)));
    } catch (error) {
      throw this.#withPlace(error, request);
    } finally {
      stopTimer();
      this.#inFlight.delete(ending);
      signal?.removeEventListener('abort', cancel);
    }
  }

  /** Fails the calls in flight with `unavailable`. */
  close(): void {
    this.#isClosed = true;
    for (const ending of this.#inFlight) ending.abort(this.#closed());
    this.#agent.destroy();
    this.#partAgent.destroy();
  }

  async #attempt<T>(
    request: S3Request,
    hash: string,
    accept: (response: S3Response) => T,
    idleTimeoutMilliseconds: number,
    signal: AbortSignal,
  ): Promise<T> {
    const { address, keys, clock } = this.deps;
    const { method, body = [] } = request;
    const signers = await keys.current();
    const { accessKeyId, secretAccessKey, sessionToken } = signers;
    const time = formatTime(clock.now() + this.#clockOffset).replace(/[-:]/g, '');
    const { path, headers } = aws4.sign(
      {
        service: 's3',
        region: address.region,
        method,
        path: address.path + pathOf(address.folder, request),
        headers: {
          ...request.headers,
          ...(method === 'PUT' || method === 'POST' ? { 'content-length': String(sizeOf(body)) } : {}),
          host: address.origin.host,
          'x-amz-content-sha256': hash,
          'x-amz-date': time,
        },
      },
      { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) },
    );
    const isObject = method === 'GET' && request.query === undefined;
    const response = await exchange({
      agent: request.isPart ? this.#partAgent : this.#agent,
      origin: address.origin,
      method,
      path: path!,
      headers: headers as Record<string, string>,
      body,
      responseBytesMax: isObject ? limits.objectReadBytesMax : limits.objectResponseBytesMax,
      idleTimeoutMilliseconds,
      signal,
    });
    const refusal = refusalIn(response, isObject);
    if (refusal === undefined) return accept(response);
    const error = refusalError(refusal, response);
    const isFixed =
      (refusal.status === 403 && this.#setClock(response)) ||
      (/^(ExpiredToken|InvalidAccessKeyId|InvalidToken|TokenRefreshRequired)/.test(refusal.reason) &&
        (await keys.replace(signers)));
    throw isFixed ? new FailedAttempt(error.message, { skipsBackoff: true }) : error;
  }

  /** Adopts the server's time if the local clock is skewed. Returns whether it was. */
  #setClock({ headers }: S3Response): boolean {
    const theirs = parseTime(headers.date ?? '');
    const offset = theirs - this.deps.clock.now();
    // False if the response has no date, since the offset is then NaN.
    const isWrong = Math.abs(offset - this.#clockOffset) > limits.objectClockSkewMilliseconds;
    if (isWrong) this.#clockOffset = offset;
    return isWrong;
  }

  /** TLS already protects the body. Without TLS, the server verifies this hash. */
  async #hashBody(body: HttpBody): Promise<string> {
    if (this.deps.address.origin.protocol === 'https:') return 'UNSIGNED-PAYLOAD';
    const hash = createHash('sha256');
    if ('read' in body) for await (const piece of body.read()) hash.update(piece);
    else for (const piece of body) hash.update(piece);
    return hash.digest('hex');
  }

  #withPlace(error: unknown, { method, name }: S3Request): unknown {
    const what = `${this.#place}: ${method}${name === undefined ? '' : ` ${name}`}`;
    if (error instanceof FailedAttempt) {
      return new CairnError('unavailable', `${what}: ${error.message}`, { cause: error });
    }
    if (!(error instanceof RefusedCall)) return error;
    const { refusal, message } = error;
    const { region } = this.deps.address;
    const isElsewhere = refusal.region !== undefined && refusal.region !== region;
    const advice = isElsewhere
      ? `. The bucket is in the region ${refusal.region}, not in ${region}: set AWS_REGION`
      : '';
    return new RefusedCall(refusal, `${what}: ${message}${advice}`);
  }

  #closed(): CairnError {
    return new CairnError('unavailable', `${this.#place}: the client is closed`);
  }
}

function millisecondsFor(bytes: number): number {
  return limits.objectCallMillisecondsMax + (bytes / 2 ** 20) * limits.objectMillisecondsPerMebibyte;
}

function pathOf(folder: string, { name, query }: S3Request): string {
  const path = name === undefined ? '' : encodePath(folder + name);
  return query === undefined ? path : `${path}?${new URLSearchParams(query)}`;
}

/** Encodes as Signature Version 4 requires: everything but letters, digits, `-`, `_`, `.`, `~` and `/`. */
function encodePath(path: string): string {
  return encodeURIComponent(path)
    .replaceAll('%2F', '/')
    .replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);
}
