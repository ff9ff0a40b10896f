// The reconnect policy for streaming calls. It gives up after many consecutive calls that fail quickly without
// progress. A long-lived call resets the count, because an idle connection may be dropped every minute.

import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { type LinkedSignal, PendingCalls } from '../pending-calls.js';
import { isBrokenConnection, toCairnError } from './error-codes.js';

export interface ReconnectionDeps {
  readonly clock: Clock;
  readonly random: Random;
  /** Lets the owning client's `close()` end the stream. */
  readonly pending?: PendingCalls | undefined;
}

export class Reconnection {
  readonly #deps: ReconnectionDeps;
  readonly #linked: LinkedSignal;
  readonly #retriesCountMax: number;
  #begunAt = 0;
  #failures = 0;
  #hasBegun = false;

  /** `retriesCountMax` limits consecutive failures once any call has made progress. */
  constructor(
    deps: ReconnectionDeps,
    signal: AbortSignal | undefined,
    retriesCountMax: number = limits.streamRetriesCountMax,
  ) {
    this.#deps = deps;
    this.#linked = (deps.pending ?? new PendingCalls()).link(signal);
    this.#retriesCountMax = retriesCountMax;
  }

  /** The signal for each call. It aborts when the caller's signal does or the client is closed. */
  get signal(): AbortSignal {
    return this.#linked.signal;
  }

  /** Must be called after the last call. */
  end(): void {
    this.#linked.release();
  }

  begin(): void {
    this.#begunAt = this.#deps.clock.monotonic();
  }

  progress(): void {
    this.#failures = 0;
    this.#hasBegun = true;
  }

  /** Backs off if a retry may succeed, and otherwise throws the failure. */
  async failed(error: unknown): Promise<void> {
    const { clock, random } = this.#deps;
    const failure = toCairnError(error, this.signal);
    const mayHelp = isBrokenConnection(failure) || failure.code === 'no_node';
    if (clock.monotonic() - this.#begunAt >= limits.steadyCallMilliseconds) this.#failures = 0;
    const retriesCountMax = this.#hasBegun ? this.#retriesCountMax : limits.streamRetriesCountMax;
    if (!mayHelp || this.#failures >= retriesCountMax) throw failure;
    await sleep(clock, backoff(this.#failures++, limits.kvRetryMilliseconds, random), this.signal);
  }
}
