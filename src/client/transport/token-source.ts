// Holds the token that a caller's function has returned, and asks for another shortly before it expires, or when a server has
// refused it. Concurrent calls share one request for a token.

import { unlessCanceled } from '../../base/async/interruptible.js';
import { type Clock, systemClock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { wrongArgument, wrongType } from '../arguments.js';
import { closedError } from '../pending-calls.js';
import type { Credentials, TokenFunction } from './connect-options.js';

/** The part of a token's remaining lifetime after which it is replaced, so that streams, which cannot be repeated, get a valid one. */
const usedLifetimeShare = 0.9;

const sources = new WeakMap<TokenFunction, TokenSource>();

/** Makes all connections that get the result share their tokens. Other clients of the same function may be another user's. */
export function withSharedToken<Options extends Pick<Credentials, 'token'>>(options: Options): Options {
  const { token } = options;
  if (typeof token !== 'function' || sources.has(token)) return options;
  const shared = () => token();
  sources.set(shared, new TokenSource(token));
  return { ...options, token: shared };
}

/** Undefined unless the token is a function. */
export function tokenSourceOf({ token }: Pick<Credentials, 'token'>): TokenSource | undefined {
  return typeof token === 'function' ? (sources.get(token) ?? new TokenSource(token)) : undefined;
}

interface AuthorizedCall {
  isRepeatable(): boolean;
  readonly signal: AbortSignal | undefined;
  /** Whether the client has been closed since the call began. */
  wasClosed(): boolean;
}

export class TokenSource {
  #token: Promise<string> | undefined;
  /** In Unix milliseconds. */
  #renewAt = Number.POSITIVE_INFINITY;

  constructor(
    private readonly ask: TokenFunction,
    private readonly clock: Pick<Clock, 'now'> = systemClock,
  ) {}

  /** Calls `send` with an `authorization` header. A server refuses a token before it acts, so that call is sent once more. */
  async authorized<T>(send: (authorization: string) => Promise<T>, call: AuthorizedCall): Promise<T> {
    for (let isRetry = false; ; isRetry = true) {
      if (this.#token === undefined || this.clock.now() >= this.#renewAt) this.#token = this.#renew();
      const used = this.#token;
      const token = await unlessCanceled(used, call.signal).catch((error: unknown) => {
        this.#forget(used);
        throw error;
      });
      if (call.wasClosed()) throw closedError();
      try {
        return await send(`Bearer ${token}`);
      } catch (error) {
        if (errorCode(error) !== 'unauthenticated') throw error;
        this.#forget(used);
        if (isRetry || !call.isRepeatable()) throw error;
      }
    }
  }

  #forget(token: Promise<string>): void {
    if (this.#token === token) this.#token = undefined;
  }

  async #renew(): Promise<string> {
    this.#renewAt = Number.POSITIVE_INFINITY;
    let token: string;
    try {
      token = await this.ask();
    } catch (cause) {
      throw new CairnError('unauthenticated', `the token function failed: ${Object(cause).message ?? cause}`, {
        cause,
      });
    }
    if (typeof token !== 'string') throw wrongType('the result of token()', 'a string', token);
    if (!/^[!-~]+$/.test(token.trim())) throw wrongArgument('the result of token()', 'is not a token');
    const now = this.clock.now();
    const left = expiryOf(token) - now;
    // A token that seems to have expired shows that this machine's clock is wrong.
    if (left > 0) this.#renewAt = now + left * usedLifetimeShare;
    return token.trim();
  }
}

/** In Unix milliseconds. NaN unless the text is a JSON Web Token that expires. */
function expiryOf(token: string): number {
  try {
    return 1000 * JSON.parse(atob(token.split('.')[1]!.replaceAll('-', '+').replaceAll('_', '/'))).exp;
  } catch {
    return Number.NaN;
  }
}
