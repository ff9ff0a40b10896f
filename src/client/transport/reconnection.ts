// Who publishes, reads or watches a stream stays with it from one call to the next. He gives up when many calls in a row have failed soon
// and brought nothing: a line that is idle may well break every minute.

import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { type LinkedSignal, PendingCalls } from '../pending-calls.js';
import { isBrokenConnection, toCairnError } from './error-codes.js';

export interface ReconnectionDeps {
  readonly clock: Clock;
  readonly random: Random;
  /** Of the client whose `close()` ends the stream. */
  readonly pending?: PendingCalls | undefined;
}

export class Reconnection {
  readonly #deps: ReconnectionDeps;
  readonly #linked: LinkedSignal;
  readonly #retriesCountMax: number;
  #begunAt = 0;
  #failures = 0;
  #hasBegun = false;

  /** So many calls in a row may fail once one of them has brought something. */
  constructor(
    deps: ReconnectionDeps,
    signal: AbortSignal | undefined,
    retriesCountMax: number = limits.streamRetriesCountMax,
  ) {
    this.#deps = deps;
    this.#linked = (deps.pending ?? new PendingCalls()).link(signal);
    this.#retriesCountMax = retriesCountMax;
  }

  /** For each call: aborts with the caller's signal, and when the client is closed. */
  get signal(): AbortSignal {
    return this.#linked.signal;
  }

  /** Must be called when no further call follows. */
  end(): void {
    this.#linked.release();
  }

  /** A call begins. */
  begin(): void {
    this.#begunAt = this.#deps.clock.monotonic();
  }

  /** The call has brought something. */
  progress(): void {
    this.#failures = 0;
    this.#hasBegun = true;
  }

  /** Resolves after a pause if another call may do better, and throws the failure otherwise. */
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
