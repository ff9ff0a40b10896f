// The reconnect policy for streaming calls. It gives up after many consecutive calls that fail quickly without
// progress. A long-lived call resets the count, because an idle connection may be dropped every minute. A caller can
// replace the count by the length of an outage, which applies once a server has responded.

import { backoff } from '../../base/async/backoff.js';
import { type Clock, sleep } from '../../base/clock.js';
import type { CairnError } from '../../base/errors.js';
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
  readonly #outageMillisecondsMax: number | undefined;
  readonly #onOutage: ((failure: CairnError) => void) | undefined;
  #begunAt = 0;
  #failures = 0;
  #hasBegun = false;
  /** Whether the current call has had a response, and has made progress or had nothing to do. */
  #isHealthy = false;
  /** The time of the current outage's first failure. */
  #outageSince: number | undefined;
  #hasReported = false;

  /** `onOutage` is called once for each outage, when a reconnect has failed. */
  constructor(
    deps: ReconnectionDeps,
    signal: AbortSignal | undefined,
    outageMillisecondsMax?: number,
    onOutage?: (failure: CairnError) => void,
  ) {
    this.#deps = deps;
    this.#linked = (deps.pending ?? new PendingCalls()).link(signal);
    this.#outageMillisecondsMax = outageMillisecondsMax;
    this.#onOutage = onOutage;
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
    this.#isHealthy = false;
  }

  /**
   * A response without progress does not end an outage: a server in maintenance accepts a call, and refuses its data. A long call
   * does, unless the caller `hasBacklog` that it fails to deliver.
   */
  responded(hasBacklog = false): void {
    if (!this.#hasBegun) this.#outageSince = undefined;
    this.#hasBegun = true;
    this.#isHealthy ||= !hasBacklog;
  }

  progress(): void {
    this.responded();
    this.#failures = 0;
    this.#endOutage();
  }

  #endOutage(): void {
    this.#outageSince = undefined;
    this.#hasReported = false;
  }

  /** Repeats `call` until it succeeds, or `failed` throws. */
  async retry<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      this.begin();
      try {
        return await call();
      } catch (error) {
        await this.failed(error);
      }
    }
  }

  /** Backs off if a retry may succeed, and otherwise throws the failure. */
  async failed(error: unknown): Promise<void> {
    const { clock, random } = this.#deps;
    const failure = toCairnError(error, this.signal);
    if (!isBrokenConnection(failure) && failure.code !== 'no_node') throw failure;
    const now = clock.monotonic();
    if (now - this.#begunAt >= steadyCallMilliseconds) {
      this.#failures = 0;
      if (this.#isHealthy) this.#endOutage();
    }
    const isRepeated = this.#outageSince !== undefined;
    this.#outageSince ??= now;
    const isSpent =
      this.#hasBegun && this.#outageMillisecondsMax !== undefined
        ? now - this.#outageSince >= this.#outageMillisecondsMax
        : this.#failures >= streamRetriesCountMax;
    if (isSpent) throw failure;
    if (isRepeated && this.#hasBegun && !this.#hasReported) {
      this.#hasReported = true;
      this.#onOutage?.(failure);
    }
    await sleep(clock, backoff(this.#failures++, metadataLimits.kvRetryMilliseconds, random), this.signal);
  }
}
