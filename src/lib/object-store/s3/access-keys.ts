// The credentials that sign requests. Temporary ones are renewed before they expire.

import type { Clock } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';

export interface AccessKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  /** The expiry in Unix milliseconds; undefined if unknown. */
  readonly expiresAt?: number | undefined;
}

export class RenewedKeys {
  #keys: AccessKeys | undefined;
  #search: Promise<AccessKeys> | undefined;
  #searchedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly find: () => Promise<AccessKeys>,
    private readonly clock: Clock,
  ) {}

  /** Returns unexpired credentials. Shortly before they expire, renews them in the background. */
  async current(): Promise<AccessKeys> {
    const keys = this.#keys;
    const left = (keys?.expiresAt ?? Number.POSITIVE_INFINITY) - this.clock.now();
    if (keys === undefined || left <= 0) return this.#renew();
    const mayTry = this.clock.monotonic() - this.#searchedAt >= limits.objectKeysRetryMilliseconds;
    if (left < limits.objectKeysRenewedMilliseconds && mayTry) this.#renew().catch(() => {});
    return keys;
  }

  /** Reloads the credentials after a server has rejected them. Returns whether they have changed. */
  async replace(refused: AccessKeys): Promise<boolean> {
    const keys = this.#keys === refused ? await this.#renew() : this.#keys;
    return keys?.accessKeyId !== refused.accessKeyId || keys.sessionToken !== refused.sessionToken;
  }

  /** Concurrent callers share one lookup. */
  #renew(): Promise<AccessKeys> {
    this.#searchedAt = this.clock.monotonic();
    this.#search ??= this.find()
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
