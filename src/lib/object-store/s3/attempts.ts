// Retries transient network and server failures, with exponential backoff and jitter, until a deadline.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { Random } from '../../../base/random.js';

/** Inactivity timeout of one attempt. It doubles, so that a consistently slow server eventually succeeds. */
const objectSilenceMilliseconds = { first: 4000, most: 16_000 } as const;
/** Backoff between attempts. */
const objectRetryMilliseconds = { first: 50, most: 4000 } as const;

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
  const { first, most } = objectSilenceMilliseconds;
  for (let failures = 0; ; failures++) {
    const left = end - clock.monotonic();
    const idleTimeout = Math.min(first * 2 ** failures, most) + graceMilliseconds;
    try {
      return await attempt(Math.max(Math.ceil(Math.min(idleTimeout, left)), 1));
    } catch (error) {
      if (!(error instanceof FailedAttempt)) throw error;
      if (failures === 0) {
        end = clock.monotonic() - error.silentMilliseconds + bucketLimits.objectCallMillisecondsMax + graceMilliseconds;
      }
      const pause = error.skipsBackoff
        ? 0
        : Math.max(backoff(failures, objectRetryMilliseconds, random), error.retryAfterMilliseconds);
      if (clock.monotonic() + pause >= end) throw error;
      if (pause > 0) await sleep(clock, pause, signal);
    }
  }
}
