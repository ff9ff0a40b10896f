// The reconnect policy for streaming calls. It gives up after many consecutive calls that fail quickly without
// progress. A long-lived call resets the count, because an idle connection may be dropped every minute.

import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { Random } from '../../base/random.js';
import { type LinkedSignal, PendingCalls } from '../pending-calls.js';
import { isBrokenConnection, toCairnError } from './error-codes.js';

/** A client gives up after this many consecutive calls that fail within `steadyCallMilliseconds` without progress. */
export const streamRetriesCountMax = 20;
export const steadyCallMilliseconds = 10_000;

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
    retriesCountMax: number = streamRetriesCountMax,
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
    if (clock.monotonic() - this.#begunAt >= steadyCallMilliseconds) this.#failures = 0;
    const retriesCountMax = this.#hasBegun ? this.#retriesCountMax : streamRetriesCountMax;
    if (!mayHelp || this.#failures >= retriesCountMax) throw failure;
    await sleep(clock, backoff(this.#failures++, metadataLimits.kvRetryMilliseconds, random), this.signal);
  }
}
