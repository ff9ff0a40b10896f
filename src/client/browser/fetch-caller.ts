// Calls by `fetch`, which is all that a page has, to any of several addresses. A call that may be made twice is
// repeated if it failed on the way. Pages are not told why a call failed, nor how much of a body has been sent.

import type { Clock } from '../../base/clock.js';
import { CairnError, errorCodeHeader } from '../../base/errors.js';
import { failedToConnect } from '../../base/failed-to-connect.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import type { FileCalls, HttpCall } from '../files/http-call.js';
import { dataOf, textOf } from '../files/read-body.js';
import { answeredError } from '../files/response-error.js';
import { closedError, type PendingCalls } from '../pending-calls.js';
import { type Address, addressOf } from '../transport/address.js';
import { Attempts, isForOthers } from '../transport/attempts.js';
import { authorizationOf, type Credentials, type Timeouts } from '../transport/connect-options.js';
import { isBrokenConnection } from '../transport/error-codes.js';

export interface BrowserOptions
  extends Pick<Credentials, 'token' | 'user' | 'password'>,
    Omit<Timeouts, 'connectTimeoutMilliseconds'> {
  /** Sent with every request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

export interface FetchAnswer {
  readonly status: number;
  readonly headers: Headers;
  readonly address: Address;
  readonly body: AsyncIterable<Uint8Array<ArrayBuffer>>;
  /** Drops the rest of the answer. Must be called unless the body was read to its end. */
  giveUp(): void;
}

type Body = Uint8Array | Blob;

export class FetchCaller implements FileCalls {
  readonly #attempts: Attempts<Address>;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #silenceMilliseconds: number;
  readonly #clock: Clock;
  readonly #closed = new AbortController();

  /** Throws `invalid_argument` for an address that is not valid. */
  constructor(urls: readonly string[], options: BrowserOptions, clock: Clock, random: Random) {
    const { retryCount = limits.clientRetriesCount, retryIntervalMilliseconds = limits.clientRetryMilliseconds } =
      options;
    this.#attempts = new Attempts(urls.map(addressOf), { retryCount, retryIntervalMilliseconds }, clock, random);
    const authorization = authorizationOf(options);
    this.#headers = { ...options.headers, ...(authorization !== undefined && { authorization }) };
    this.#silenceMilliseconds = options.timeoutMilliseconds ?? limits.clientSilenceMilliseconds;
    this.#clock = clock;
  }

  get pending(): PendingCalls {
    return this.#attempts.pending;
  }

  /** Rejects with the server's error, or with `unavailable` or `timeout` if no server could be reached. */
  call(call: HttpCall<Body>): Promise<FetchAnswer> {
    const mayRepeat = (failure: CairnError) =>
      failedToConnect(failure) ||
      isForOthers(failure) ||
      (call.isIdempotent && (isBrokenConnection(failure) || failure.code === 'conflict'));
    return this.#attempts.call((address) => this.#attempt(address, call), { mayRepeat, signal: call.signal });
  }

  async data<T>(call: HttpCall<Body>): Promise<T> {
    return dataOf<T>(await this.call(call));
  }

  pause(...after: Parameters<FileCalls['pause']>): Promise<void> {
    return this.#attempts.pause(...after);
  }

  /** Ends all calls under way. */
  close(): void {
    this.pending.close();
    this.#closed.abort();
  }

  async #attempt(address: Address, { method, path, headers, body, signal }: HttpCall<Body>): Promise<FetchAnswer> {
    const over = new AbortController();
    const signals = [over.signal, this.#closed.signal, ...(signal === undefined ? [] : [signal])];
    /** Rejects if the call fails, or with `timeout` if nothing has come for too long. */
    const awaited = async <T>(answer: Promise<T>, bytesSent = 0): Promise<T> => {
      const allowed = this.#silenceMilliseconds + (1000 * bytesSent) / limits.browserBytesPerSecondMin;
      const stop = this.#clock.after(Math.min(allowed, limits.callMillisecondsMax), () => over.abort());
      try {
        return await answer;
      } catch (cause) {
        if (signal?.aborted) throw new CairnError('canceled', 'canceled', { cause });
        if (this.#closed.signal.aborted) throw closedError(cause);
        // Whoever goes on with an answer that broke off does so at another server.
        this.#attempts.leave(address);
        if (over.signal.aborted) throw new CairnError('timeout', `${address.host} does not answer`, { cause });
        throw new CairnError('unavailable', unreachable(address), { cause });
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
    const answer = await awaited(sent, body instanceof Blob ? body.size : body?.length);
    const pieces = piecesOf(answer, awaited);
    const { status, headers: answered, ok } = answer;
    if (ok) return { status, headers: answered, address, body: pieces, giveUp: () => over.abort() };
    const text = await textOf(pieces).catch(() => '');
    throw answeredError(status, text, address, answered.get(errorCodeHeader));
  }
}

async function* piecesOf(
  { body }: Response,
  awaited: <T>(answer: Promise<T>) => Promise<T>,
): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const reader = body?.getReader();
  if (reader === undefined) return;
  for (let next = await awaited(reader.read()); !next.done; next = await awaited(reader.read())) yield next.value;
}

function unreachable({ host }: Address): string {
  return `${host} cannot be reached from here: is the server running, and does its --cors-origin name this page's?`;
}
