// HTTP calls over `fetch`, with failover between addresses. Idempotent calls are retried after network errors. `fetch`
// reports neither the cause of a failure nor upload progress.

import type { Clock } from '../../base/clock.js';
import { CairnError, withMessage } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { Random } from '../../base/random.js';
import { kib, mib } from '../../base/units.js';
import { type FileCalls, type HttpCall, mayRetry } from '../files/http-call.js';
import { parseData, textOf, type WholeResponse, wholeResponse } from '../files/read-body.js';
import { responseError } from '../files/response-error.js';
import { closedError, type PendingCalls } from '../pending-calls.js';
import { type Address, addressOf, urlOf } from '../transport/address.js';
import { Attempts } from '../transport/attempts.js';
import { authorizationOf, type Credentials, type Timeouts } from '../transport/connect-options.js';
import { redirection } from '../transport/connection-failure.js';
import { type TokenSource, tokenSourceOf } from '../transport/token-source.js';

/** Slowest upload that a browser client tolerates. It cannot see progress, so this sets the whole timeout. */
const browserBytesPerSecondMin = 4 * kib;

export interface BrowserOptions
  extends Pick<Credentials, 'token' | 'user' | 'password'>,
    Omit<Timeouts, 'connectTimeoutMilliseconds'> {
  /** Sent with every request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

export interface FetchResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly address: Address;
  readonly body: AsyncIterable<Uint8Array<ArrayBuffer>>;
  /** Discards the rest of the response. Must be called unless the body was fully read. */
  giveUp(): void;
}

type Body = Uint8Array | Blob;

export class FetchCaller implements FileCalls {
  /** The first server's URL. */
  readonly url: string;
  readonly #attempts: Attempts<Address>;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #tokens: TokenSource | undefined;
  readonly #idleMilliseconds: number;
  readonly #clock: Clock;
  readonly #closed = new AbortController();

  /** Throws `invalid_argument` for an invalid address. */
  constructor(urls: readonly string[], options: BrowserOptions, clock: Clock, random: Random) {
    const {
      retryCount = clientLimits.clientRetriesCount,
      retryIntervalMilliseconds = clientLimits.clientRetryMilliseconds,
    } = options;
    this.#attempts = new Attempts(urls.map(addressOf), { retryCount, retryIntervalMilliseconds }, clock, random);
    this.url = urlOf(addressOf(urls[0]!));
    const authorization = authorizationOf(options);
    this.#headers = { ...options.headers, ...(authorization !== undefined && { authorization }) };
    this.#tokens = tokenSourceOf(options);
    this.#idleMilliseconds = options.timeoutMilliseconds ?? clientLimits.clientSilenceMilliseconds;
    this.#clock = clock;
  }

  get pending(): PendingCalls {
    return this.#attempts.pending;
  }

  /** Rejects with the server's error, or with `unavailable` or `timeout` if no server could be reached. */
  call(call: HttpCall<Body>): Promise<FetchResponse> {
    return this.#exchange(call, (response) => response);
  }

  /** `read` is part of each attempt. */
  #exchange<T>(call: HttpCall<Body>, read: (response: FetchResponse) => T | Promise<T>): Promise<T> {
    return this.#attempts.call((address) => this.#attempt(address, call).then(read), {
      mayRetry: (failure) => mayRetry(call, failure),
      signal: call.signal,
    });
  }

  async data<T>(call: HttpCall<Body>): Promise<T> {
    return parseData<T>(await this.whole(call));
  }

  whole(call: HttpCall<Body>): Promise<WholeResponse> {
    return this.#exchange(call, (response) => wholeResponse(response, call.signal));
  }

  pause(...after: Parameters<FileCalls['pause']>): Promise<void> {
    return this.#attempts.pause(...after);
  }

  /** Cancels all calls in flight. */
  close(): void {
    this.pending.close();
    this.#closed.abort();
  }

  #attempt(address: Address, call: HttpCall<Body>): Promise<FetchResponse> {
    if (this.#tokens === undefined) return this.#send(address, call);
    return this.#tokens.authorized(
      (authorization) => this.#send(address, { ...call, headers: { authorization, ...call.headers } }),
      { isRepeatable: () => true, signal: call.signal, wasClosed: this.pending.begin() },
    );
  }

  async #send(address: Address, { method, path, headers, body, signal }: HttpCall<Body>): Promise<FetchResponse> {
    const over = new AbortController();
    const signals = [over.signal, this.#closed.signal, ...(signal === undefined ? [] : [signal])];
    /** Awaits `promise` with an idle timeout, and converts its error. */
    const awaited = async <T>(promise: Promise<T>, bytesSent = 0): Promise<T> => {
      const allowed = this.#idleMilliseconds + (1000 * bytesSent) / browserBytesPerSecondMin;
      const stop = this.#clock.after(Math.min(allowed, protocolLimits.callMillisecondsMax), () => over.abort());
      try {
        return await promise;
      } catch (cause) {
        if (signal?.aborted) throw new CairnError('canceled', 'canceled', { cause });
        if (this.#closed.signal.aborted) throw closedError(cause);
        // A caller that resumes the interrupted response should use another server.
        this.#attempts.leave(address);
        if (over.signal.aborted) throw new CairnError('timeout', `${address.host} is not responding`, { cause });
        throw new CairnError('unavailable', unreachable(address, bytesSent), { cause });
      } finally {
        stop();
      }
    };
    const request = {
      method,
      headers: { ...headers, ...this.#headers },
      signal: AbortSignal.any(signals),
      ...(body !== undefined && { body }),
    };
    const sent = fetch(`${address.origin}${address.prefix}${path}`, request as RequestInit);
    const response = await awaited(sent, body instanceof Blob ? body.size : body?.length);
    const pieces = piecesOf(response, awaited);
    const { status, headers: responseHeaders, ok } = response;
    if (ok) return { status, headers: responseHeaders, address, body: pieces, giveUp: () => over.abort() };
    const text = await textOf(pieces).catch(() => '');
    const error = responseError(status, text, address, (name) => responseHeaders.get(name));
    // `fetch` follows a redirect, but may drop the credentials, or turn a POST into a GET.
    throw response.redirected ? withMessage(error, `${redirection(address, response.url)} (${error.message})`) : error;
  }
}

async function* piecesOf(
  { body }: Response,
  awaited: <T>(promise: Promise<T>) => Promise<T>,
): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const reader = body?.getReader();
  if (reader === undefined) return;
  for (let next = await awaited(reader.read()); !next.done; next = await awaited(reader.read())) yield next.value;
}

function unreachable({ host, origin }: Address, bytesSent: number): string {
  // nginx's default limit. Its refusal has no CORS headers, so a page cannot see the status.
  const hint = bytesSent > mib ? ` Does a proxy refuse bodies of ${bytesSent} bytes?` : '';
  const isOwnPage = (globalThis as { origin?: string }).origin === origin;
  const cors = isOwnPage ? '' : ", and does its --cors-origin include this page's origin";
  return `cannot reach ${host}: is the server running${cors}?${hint}`;
}
