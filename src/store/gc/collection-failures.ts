// Tells the failures of garbage collection that last from those that pass, such as the restart of another node or an election.

import type { Clock } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';

/** Codes of damage, and of states that only an operator ends. One retry confirms them. */
const permanentCodes = ['failed_precondition', 'corrupt'];

export class CollectionFailures {
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** The failures since the last success. `permanentSince` is undefined unless the last one has a permanent code. */
  #streak: { readonly last: Error; readonly since: number; readonly permanentSince: number | undefined } | undefined;
  #lasting: Error | undefined;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  /** The latest failure that is known to last. */
  get lasting(): Error | undefined {
    return this.#lasting;
  }

  isRepeat(error: Error): boolean {
    return error.message === this.#streak?.last.message;
  }

  add(error: Error): void {
    const now = this.#clock.monotonic();
    const since = this.#streak?.since ?? now;
    const isPermanent = permanentCodes.includes(errorCode(error));
    const permanentSince = isPermanent ? (this.#streak?.permanentSince ?? now) : undefined;
    this.#streak = { last: error, since, permanentSince };
    const isConfirmed = now - (permanentSince ?? now) >= limits.collectionRetryMilliseconds;
    if (isConfirmed || now - since >= limits.collectionOutageMilliseconds) this.#lasting = error;
  }

  clear(): void {
    this.#streak = undefined;
    this.#lasting = undefined;
  }
}
