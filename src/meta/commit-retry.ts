// The retry loop of optimistic concurrency: read, decide, compare-and-swap, and retry on conflict.

import { backoff } from '../base/async/backoff.js';
import { type Clock, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import type { Random } from '../base/random.js';
import type { ReadOptions } from './kv.js';

/**
 * Attempts and backoff for an update of a file or tree name that conflicts with concurrent ones. The total is several
 * seconds, since other servers do not yield to a writer that keeps losing.
 */
const commitAttemptsCountMax = 200;
const commitRetryMilliseconds = { first: 1, most: 32 } as const;

/** For the reads of a first attempt. They need no Raft round, because the compares of its transaction decide. */
export const localState: ReadOptions = { stale: true };

/** Reads the local state, and throws what `check` throws only if a linearizable read confirms that refusal. */
export async function readChecked<Row, T>(
  read: (options?: ReadOptions) => Promise<Row>,
  check: (row: Row) => T | Promise<T>,
): Promise<T> {
  const local = await read(localState);
  try {
    return await check(local);
  } catch {
    return check(await read());
  }
}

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
  for (let tries = 0; tries < commitAttemptsCountMax; tries++) {
    const outcome = await attempt();
    if (outcome !== undefined) return outcome;
    await sleep(clock, backoff(tries, commitRetryMilliseconds, random));
  }
  throw new CairnError('conflict', 'too many concurrent updates; try again');
}
