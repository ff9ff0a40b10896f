// Request coalescing. For each name, one call in flight is the leader, and the others wait for it instead of moving the same
// bytes over the link. A follower finds out by itself whether the leader has succeeded, and takes over if it has not.

import { resultWithin } from '../base/async/result-within.js';
import type { Clock } from '../base/clock.js';
import { tierLimits } from '../base/limits/tier.js';

export interface Leader<Details = undefined> {
  /** Resolves when the leader has succeeded or failed, and no longer has its names. */
  readonly ended: Promise<void>;
  readonly details: Details;
}

export class Leaders<Details = undefined> {
  readonly #byName = new Map<string, Leader<Details>>();

  constructor(private readonly clock: Pick<Clock, 'after'>) {}

  /** For a follower whose client sees no progress meanwhile. It stops waiting for a slow leader, such as a large batch. */
  async waitBriefly({ ended }: Leader<Details>): Promise<void> {
    await resultWithin(this.clock, tierLimits.leaderPatienceMilliseconds, ended);
  }

  of(name: string): Leader<Details> | undefined {
    return this.#byName.get(name);
  }

  /** Frees the name for another leader. The present one continues. */
  depose(name: string): void {
    this.#byName.delete(name);
  }

  /** Makes `work` the leader of these names until it settles. */
  lead<T>(names: readonly string[], details: Details, work: () => Promise<T>): Promise<T> {
    const running = work().finally(() => {
      for (const name of names) if (this.#byName.get(name) === leader) this.#byName.delete(name);
    });
    const ignore = () => {};
    const leader: Leader<Details> = { details, ended: running.then(ignore, ignore) };
    for (const name of names) this.#byName.set(name, leader);
    return running;
  }
}
