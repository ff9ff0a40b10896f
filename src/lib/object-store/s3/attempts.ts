// Repeats what fails on the way to a server, or in it, for a limited time.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import type { Random } from '../../../base/random.js';

/** An attempt failed in such a way that the next one may succeed. */
export class FailedAttempt extends Error {
  /** How long the server wants to be left alone. */
  readonly restMilliseconds: number;
  /** The failure says nothing about the server, so the next attempt need not wait. */
  readonly isRepeatedAtOnce: boolean;

  constructor(
    message: string,
    { restMilliseconds = 0, isRepeatedAtOnce = false, ...options }: ErrorOptions & FailedAttemptOptions = {},
  ) {
    super(message, options);
    this.restMilliseconds = restMilliseconds;
    this.isRepeatedAtOnce = isRepeatedAtOnce;
  }
}

interface FailedAttemptOptions {
  readonly restMilliseconds?: number | undefined;
  readonly isRepeatedAtOnce?: boolean | undefined;
}

export interface AttemptDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Returns what the first successful attempt does. Any error but a `FailedAttempt` ends it, and so does a `FailedAttempt` after
 * `millisecondsMax`. An attempt should be given up after the silence that it is told, and when the signal is raised.
 */
export async function repeatAttempts<T>(
  { clock, random }: AttemptDeps,
  signal: AbortSignal,
  attempt: (silenceMillisecondsMax: number) => Promise<T>,
  millisecondsMax: number = limits.objectCallMillisecondsMax,
): Promise<T> {
  const end = clock.monotonic() + millisecondsMax;
  const { first, most } = limits.objectSilenceMilliseconds;
  for (let failures = 0; ; failures++) {
    const left = end - clock.monotonic();
    const silence = Math.min(first * 2 ** failures, most);
    try {
      return await attempt(Math.max(Math.ceil(Math.min(silence, left)), 1));
    } catch (error) {
      if (!(error instanceof FailedAttempt)) throw error;
      const pause = error.isRepeatedAtOnce
        ? 0
        : Math.max(backoff(failures, limits.objectRetryMilliseconds, random), error.restMilliseconds);
      if (clock.monotonic() + pause >= end) throw error;
      if (pause > 0) await sleep(clock, pause, signal);
    }
  }
}
