// The retry loop of optimistic concurrency: read, decide, compare-and-swap, and retry on conflict.

import { backoff } from '../base/async/backoff.js';
import { type Clock, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { Random } from '../base/random.js';

export interface RetryDeps {
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Calls `attempt` until it returns a value; undefined means that it lost a race with another writer. Backs off with
 * jitter between attempts, and throws `conflict` after `commitAttemptsCountMax`.
 */
export async function untilCommitted<T>(
  { clock, random }: RetryDeps,
  attempt: () => Promise<T | undefined>,
): Promise<T> {
  for (let tries = 0; tries < limits.commitAttemptsCountMax; tries++) {
    const outcome = await attempt();
    if (outcome !== undefined) return outcome;
    await sleep(clock, backoff(tries, limits.commitRetryMilliseconds, random));
  }
  throw new CairnError('conflict', 'too many concurrent updates; try again');
}
