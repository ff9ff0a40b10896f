// The keys that sign requests. They may end, and are renewed before they do.

import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';

export interface AccessKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  /** In milliseconds of Unix time; undefined where nobody knows. */
  readonly endsAt?: number | undefined;
}

export class RenewedKeys {
  readonly #find: () => Promise<AccessKeys>;
  readonly #clock: Clock;
  #keys: AccessKeys | undefined;
  #search: Promise<AccessKeys> | undefined;
  #searchedAt = Number.NEGATIVE_INFINITY;

  constructor(find: () => Promise<AccessKeys>, clock: Clock) {
    this.#find = find;
    this.#clock = clock;
  }

  /** Keys that have not ended. While they still have some minutes, nobody waits for the next ones. */
  async current(): Promise<AccessKeys> {
    const keys = this.#keys;
    const left = (keys?.endsAt ?? Number.POSITIVE_INFINITY) - this.#clock.now();
    if (keys === undefined || left <= 0) return this.#renew();
    const mayTry = this.#clock.monotonic() - this.#searchedAt >= limits.objectKeysRetryMilliseconds;
    if (left < limits.objectKeysRenewedMilliseconds && mayTry) this.#renew().catch(() => {});
    return keys;
  }

  /** Looks for other keys because a server refuses these. Returns whether there are any. */
  async replace(refused: AccessKeys): Promise<boolean> {
    const keys = this.#keys === refused ? await this.#renew() : this.#keys;
    return keys?.accessKeyId !== refused.accessKeyId || keys.sessionToken !== refused.sessionToken;
  }

  /** All who want new keys wait for the same search. */
  #renew(): Promise<AccessKeys> {
    this.#searchedAt = this.#clock.monotonic();
    this.#search ??= this.#find()
      .then((keys) => {
        this.#keys = keys;
        return keys;
      })
      .finally(() => {
        this.#search = undefined;
      });
    return this.#search;
  }
}
