// Optimistic updates: read, decide, and write unless another writer was faster; repeated up to a limit.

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
 * Calls `attempt` until it returns something other than undefined, which means that another writer was faster.
 * Throws `conflict` after `commitAttemptsCountMax` attempts, with waits of random length between them.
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
  throw new CairnError('conflict', 'too many others changed the same thing at this moment');
}
