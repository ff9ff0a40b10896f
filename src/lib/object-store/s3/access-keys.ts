// The credentials that sign requests. Temporary ones are renewed before they expire.

import { SingleFlight } from '../../../base/async/single-flight.js';
import type { Clock } from '../../../base/clock.js';

/** Temporary credentials are renewed this long before they expire. A failed renewal is retried at this interval. */
const objectKeysRenewedMilliseconds = 5 * 60_000;
const objectKeysRetryMilliseconds = 10_000;
/** Least interval between reloads of rejected credentials that have no expiry, such as those in a file. */
const objectKeysReloadMilliseconds = 1000;

export interface AccessKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  /** The expiry in Unix milliseconds; undefined if unknown. */
  readonly expiresAt?: number | undefined;
}

export class RenewedKeys {
  #keys: AccessKeys | undefined;
  readonly #search = new SingleFlight<AccessKeys>();
  #searchedAt = Number.NEGATIVE_INFINITY;
  #reloadedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly find: () => Promise<AccessKeys>,
    private readonly clock: Clock,
  ) {}

  /** Returns unexpired credentials. Shortly before they expire, renews them in the background. */
  async current(): Promise<AccessKeys> {
    const keys = this.#keys;
    const left = (keys?.expiresAt ?? Number.POSITIVE_INFINITY) - this.clock.now();
    if (keys === undefined || left <= 0) return this.#renew();
    const mayTry = this.clock.monotonic() - this.#searchedAt >= objectKeysRetryMilliseconds;
    if (left < objectKeysRenewedMilliseconds && mayTry) this.#renew().catch(() => {});
    return keys;
  }

  /**
   * Reloads the credentials after a server has rejected them, and returns whether they have changed. Reloads are rate
   * limited, because a missing permission looks the same. A failed reload keeps the old credentials.
   */
  async replace(refused: AccessKeys): Promise<boolean> {
    const interval = refused.expiresAt === undefined ? objectKeysReloadMilliseconds : objectKeysRetryMilliseconds;
    const isDue = this.#keys === refused && this.clock.monotonic() - this.#reloadedAt >= interval;
    if (isDue) this.#reloadedAt = this.clock.monotonic();
    await (isDue ? this.#renew() : this.#search.inFlight(''))?.catch(() => {});
    return (['accessKeyId', 'secretAccessKey', 'sessionToken'] as const).some(
      (part) => this.#keys?.[part] !== refused[part],
    );
  }

  /** Concurrent callers share one lookup. */
  #renew(): Promise<AccessKeys> {
    this.#searchedAt = this.clock.monotonic();
    return this.#search.run('', () =>
      this.find().then((keys) => {
        // During an outage, EC2 issues expired credentials that S3 still accepts. Do not look up new ones for each request.
        const isExpired = keys.expiresAt !== undefined && keys.expiresAt <= this.clock.now();
        this.#keys = isExpired ? { ...keys, expiresAt: this.clock.now() + objectKeysRetryMilliseconds } : keys;
        return this.#keys;
      }),
    );
  }
}
