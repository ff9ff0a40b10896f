// Protocol-independent retries and failover. A call goes to the last address that worked. After a retryable failure it
// moves to the next address immediately. Once all have been tried, it waits with exponential backoff and jitter. A
// server that rejects new work has not started the call, so each other server is tried once.

import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import type { Random } from '../../base/random.js';
import { closedError, PendingCalls } from '../pending-calls.js';
import { isPermanent } from './connection-failure.js';
import { isBrokenConnection } from './error-codes.js';

/** Longest backoff. */
const clientRetryMillisecondsMax = 10_000;

type AttemptsOptions = Readonly<Record<'retryCount' | 'retryIntervalMilliseconds', number>>;

export interface RetryPolicy {
  mayRetry(failure: CairnError): boolean;
  /** How far the call has come. An attempt that raises it resets the count of retries. */
  progress?(): number;
  /** Retries without a count, because `signal` will end the call. */
  readonly isUncounted?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** True if the server did not start the call and never will: it is full, in maintenance, or `isPermanent` applies. */
export function needsOtherServer(failure: CairnError): boolean {
  return failure.code === 'no_space' || failure.code === 'no_node' || isPermanent(failure);
}

/** True if the server has refused the call before starting it, so that any call may be sent again. */
export function isUnstarted(failure: CairnError): boolean {
  return failure.reason === 'not_started' || needsOtherServer(failure);
}

export class Attempts<Server> {
  /** Closing this cancels the pending calls. */
  readonly pending = new PendingCalls();
  readonly #servers: readonly Server[];
  readonly #options: AttemptsOptions;
  readonly #clock: Clock;
  readonly #random: Random;
  #preferred = 0;
  #hasReachedServer = false;

  /** `servers` are in order of preference. Throws `invalid_argument` if there are none. */
  constructor(servers: readonly Server[], options: AttemptsOptions, clock: Clock, random: Random) {
    if (servers.length === 0) throw new CairnError('invalid_argument', 'a client needs at least one address');
    this.#servers = servers;
    this.#options = options;
    this.#clock = clock;
    this.#random = random;
  }

  /** Tries each server once, then retries up to `retryCount` times. Rejects with the last attempt's error. */
  async call<T>(
    attempt: (server: Server) => Promise<T>,
    { mayRetry, progress, isUncounted, signal }: RetryPolicy,
  ): Promise<T> {
    const count = this.#servers.length;
    const wasClosed = this.pending.begin();
    const excluded = new Set<number>();
    let tried = new Set<number>();
    for (let failures = 1, rounds = 0; ; failures++) {
      const at = this.#firstExcept(tried);
      const before = progress?.();
      try {
        const result = await attempt(this.#servers[at]!);
        this.#hasReachedServer = true;
        return result;
      } catch (error) {
        if (wasClosed()) throw closedError(error);
        const failure = signal?.aborted ? new CairnError('canceled', 'canceled', { cause: error }) : error;
        if (!(failure instanceof CairnError)) throw failure;
        this.#hasReachedServer ||= !failedToConnect(failure);
        if (progress?.() !== before) [failures, rounds] = [1, 0];
        tried.add(at);
        if (needsOtherServer(failure)) excluded.add(at);
        if (excluded.has(at) || isBrokenConnection(failure)) this.leave(this.#servers[at]!);
        const isLast = (!isUncounted && failures >= count + this.#options.retryCount) || excluded.size === count;
        if (isLast || !mayRetry(failure)) throw failure;
        if (tried.size < count) continue;
        // Fail fast if no server was ever reached: the address may be wrong.
        if (!this.#hasReachedServer) throw failure;
        tried = new Set(excluded);
        await this.pause(rounds++, signal);
      }
    }
  }

  /** Makes the next call prefer another server, if there is one. Also used after a response is interrupted. */
  leave(server: Server): void {
    if (this.#servers[this.#preferred] === server) this.#preferred = (this.#preferred + 1) % this.#servers.length;
  }

  #firstExcept(tried: ReadonlySet<number>): number {
    let at = this.#preferred;
    while (tried.has(at)) at = (at + 1) % this.#servers.length;
    return at;
  }

  /** Backs off exponentially in `rounds`, the number of earlier pauses. Throws `canceled` if the client is closed. */
  pause(rounds: number, signal: AbortSignal | undefined): Promise<void> {
    const range = { first: this.#options.retryIntervalMilliseconds, most: clientRetryMillisecondsMax };
    return this.pending.run(signal, (linked) => sleep(this.#clock, backoff(rounds, range, this.#random), linked));
  }
}
