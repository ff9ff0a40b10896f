// Calls that outlive the failures of servers, whatever the protocol. A call goes to the address that answered last. If it fails on
// the way and may be repeated, it is made at the next address at once. When all addresses have been asked, there is a pause first,
// which doubles each time. A server that takes nothing new has not begun with the call, and so the others are asked, each once.

import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { failedToConnect } from '../../base/failed-to-connect.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { closedError, PendingCalls } from '../pending-calls.js';
import { isLasting } from './connection-failure.js';
import { isBrokenConnection } from './error-codes.js';

type AttemptsOptions = Readonly<Record<'retryCount' | 'retryIntervalMilliseconds', number>>;

export interface Repetition {
  /** Whether a call that failed like this may be made again. */
  mayRepeat(failure: CairnError): boolean;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Whether only another server may do what this one has not begun with: it is full or in maintenance, or its address or
 * certificate is wrong.
 */
export function isForOthers(failure: CairnError): boolean {
  return failure.code === 'no_space' || failure.code === 'no_node' || isLasting(failure);
}

export class Attempts<Server> {
  /** Closing it ends the calls that are pending, with `canceled`. */
  readonly pending = new PendingCalls();
  readonly #servers: readonly Server[];
  readonly #options: AttemptsOptions;
  readonly #clock: Clock;
  readonly #random: Random;
  /** The index of the server that is asked first. */
  #preferred = 0;
  /** Whether any server was ever reached. */
  #hasMetOne = false;

  /** `servers` are in order of preference. Throws `invalid_argument` if there are none. */
  constructor(servers: readonly Server[], options: AttemptsOptions, clock: Clock, random: Random) {
    if (servers.length === 0) throw new CairnError('invalid_argument', 'a client needs an address');
    this.#servers = servers;
    this.#options = options;
    this.#clock = clock;
    this.#random = random;
  }

  /** Asks each server once, and then `retryCount` times again. Rejects with the error of the last attempt. */
  async call<T>(attempt: (server: Server) => Promise<T>, { mayRepeat, signal }: Repetition): Promise<T> {
    const count = this.#servers.length;
    const wasClosed = this.pending.begin();
    const useless = new Set<number>();
    let asked = new Set<number>();
    for (let failures = 1, rounds = 0; ; failures++) {
      const at = this.#firstBut(asked);
      try {
        const answer = await attempt(this.#servers[at]!);
        this.#hasMetOne = true;
        return answer;
      } catch (error) {
        if (wasClosed()) throw closedError(error);
        const failure = signal?.aborted ? new CairnError('canceled', 'canceled', { cause: error }) : error;
        if (!(failure instanceof CairnError)) throw failure;
        this.#hasMetOne ||= !failedToConnect(failure);
        asked.add(at);
        if (isForOthers(failure)) useless.add(at);
        if (useless.has(at) || isBrokenConnection(failure)) this.leave(this.#servers[at]!);
        const isLast = failures >= count + this.#options.retryCount || useless.size === count;
        if (isLast || !mayRepeat(failure)) throw failure;
        if (asked.size < count) continue;
        // If no server was ever reached, the address may be wrong.
        if (!this.#hasMetOne) throw failure;
        asked = new Set(useless);
        await this.pause(rounds++, signal);
      }
    }
  }

  /** The next call goes to another server, if there is one. Also for callers whose answer broke off after it had begun. */
  leave(server: Server): void {
    if (this.#servers[this.#preferred] === server) this.#preferred = (this.#preferred + 1) % this.#servers.length;
  }

  #firstBut(asked: ReadonlySet<number>): number {
    let at = this.#preferred;
    while (asked.has(at)) at = (at + 1) % this.#servers.length;
    return at;
  }

  /** Waits after a failure that so many earlier ones came before, the longer the more there were. `canceled` if the client is closed. */
  pause(rounds: number, signal: AbortSignal | undefined): Promise<void> {
    const range = { first: this.#options.retryIntervalMilliseconds, most: limits.clientRetryMillisecondsMax };
    return this.pending.run(signal, (linked) => sleep(this.#clock, backoff(rounds, range, this.#random), linked));
  }
}
