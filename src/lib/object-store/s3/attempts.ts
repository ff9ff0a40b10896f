// Retries transient network and server failures, with exponential backoff and jitter, until a deadline.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import type { Random } from '../../../base/random.js';

/** A transient failure: a retry may succeed. */
export class FailedAttempt extends Error {
  /** The delay that the server requested with `Retry-After`. */
  readonly retryAfterMilliseconds: number;
  /** The failure does not indicate server trouble, so the retry needs no backoff. */
  readonly skipsBackoff: boolean;
  /** How long the server had been silent when the attempt failed. */
  readonly silentMilliseconds: number;

  constructor(
    message: string,
    {
      retryAfterMilliseconds = 0,
      skipsBackoff = false,
      silentMilliseconds = 0,
      ...options
    }: ErrorOptions & FailedAttemptOptions = {},
  ) {
    super(message, options);
    this.retryAfterMilliseconds = retryAfterMilliseconds;
    this.skipsBackoff = skipsBackoff;
    this.silentMilliseconds = silentMilliseconds;
  }
}

interface FailedAttemptOptions {
  readonly retryAfterMilliseconds?: number | undefined;
  readonly skipsBackoff?: boolean | undefined;
  readonly silentMilliseconds?: number | undefined;
}

export interface AttemptDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Returns the result of the first successful attempt. Retries only after a `FailedAttempt`, for a limited time from
 * the start of the trouble. An attempt may take any time, but must honor the idle timeout that it is given, and the
 * signal. `graceMilliseconds` extends both the idle timeout and the time for retries.
 */
export async function withRetries<T>(
  { clock, random }: AttemptDeps,
  signal: AbortSignal,
  attempt: (idleTimeoutMilliseconds: number) => Promise<T>,
  graceMilliseconds = 0,
): Promise<T> {
  let end = Number.POSITIVE_INFINITY;
  const { first, most } = limits.objectSilenceMilliseconds;
  for (let failures = 0; ; failures++) {
    const left = end - clock.monotonic();
    const idleTimeout = Math.min(first * 2 ** failures, most) + graceMilliseconds;
    try {
      return await attempt(Math.max(Math.ceil(Math.min(idleTimeout, left)), 1));
    } catch (error) {
      if (!(error instanceof FailedAttempt)) throw error;
      if (failures === 0) {
        end = clock.monotonic() - error.silentMilliseconds + limits.objectCallMillisecondsMax + graceMilliseconds;
      }
      const pause = error.skipsBackoff
        ? 0
        : Math.max(backoff(failures, limits.objectRetryMilliseconds, random), error.retryAfterMilliseconds);
      if (clock.monotonic() + pause >= end) throw error;
      if (pause > 0) await sleep(clock, pause, signal);
    }
  }
}
