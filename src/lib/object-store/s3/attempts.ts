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

  constructor(
    message: string,
    { retryAfterMilliseconds = 0, skipsBackoff = false, ...options }: ErrorOptions & FailedAttemptOptions = {},
  ) {
    super(message, options);
    this.retryAfterMilliseconds = retryAfterMilliseconds;
    this.skipsBackoff = skipsBackoff;
  }
}

interface FailedAttemptOptions {
  readonly retryAfterMilliseconds?: number | undefined;
  readonly skipsBackoff?: boolean | undefined;
}

export interface AttemptDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Returns the result of the first successful attempt. Retries only after a `FailedAttempt`, and not beyond
 * `millisecondsMax`. Each attempt must honor the idle timeout that it is given, and the signal.
 */
export async function withRetries<T>(
  { clock, random }: AttemptDeps,
  signal: AbortSignal,
  attempt: (idleTimeoutMilliseconds: number) => Promise<T>,
  millisecondsMax: number = limits.objectCallMillisecondsMax,
): Promise<T> {
  const end = clock.monotonic() + millisecondsMax;
  const { first, most } = limits.objectSilenceMilliseconds;
  for (let failures = 0; ; failures++) {
    const left = end - clock.monotonic();
    const idleTimeout = Math.min(first * 2 ** failures, most);
    try {
      return await attempt(Math.max(Math.ceil(Math.min(idleTimeout, left)), 1));
    } catch (error) {
      if (!(error instanceof FailedAttempt)) throw error;
      const pause = error.skipsBackoff
        ? 0
        : Math.max(backoff(failures, limits.objectRetryMilliseconds, random), error.retryAfterMilliseconds);
      if (clock.monotonic() + pause >= end) throw error;
      if (pause > 0) await sleep(clock, pause, signal);
    }
  }
}
