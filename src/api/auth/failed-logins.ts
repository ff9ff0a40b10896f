// Slows down the guessing of passwords. Each account name and each address has a bucket of attempts, which refills with time. An
// attempt is taken from both before the password is checked, so that a thousand at once gain nothing, and is given back when the
// password was right. A login that finds a bucket emptied by checks in flight waits for their results.
// Memory is bounded: buckets that are full again are forgotten, then the oldest. The failures of others do
// not lock out an address that has logged in to the account before: otherwise anybody could lock out anybody.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { isAccountName } from './account-records.js';
import { addressKey } from './connection.js';

/** The end of a password check. `undecided`: the server could not check the password. */
export type CheckOutcome = 'succeeded' | 'failed' | 'undecided';

interface Bucket {
  left: number;
  at: number;
}

class Buckets {
  /** The one that was changed longest ago first. */
  readonly #buckets = new Map<string, Bucket>();
  /** Attempts that were taken for checks in flight, and may be given back. */
  readonly #pending = new Map<string, number>();

  constructor(
    private readonly failuresCountMax: number,
    private readonly refillMilliseconds: number,
  ) {}

  /** How many attempts are left for this key now. */
  left(key: string, now: number): number {
    const bucket = this.#buckets.get(key);
    if (bucket === undefined) return this.failuresCountMax;
    return Math.min(this.failuresCountMax, bucket.left + (now - bucket.at) / this.refillMilliseconds);
  }

  /** Whether an attempt would be left if all checks in flight succeeded. */
  mayRecover(key: string, now: number): boolean {
    return this.left(key, now) + (this.#pending.get(key) ?? 0) >= 1;
  }

  addPending(key: string, count: number): void {
    const pending = (this.#pending.get(key) ?? 0) + count;
    if (pending === 0) this.#pending.delete(key);
    else this.#pending.set(key, pending);
  }

  add(key: string, now: number, count: number): void {
    const left = Math.min(this.failuresCountMax, this.left(key, now) + count);
    this.#buckets.delete(key);
    if (left === this.failuresCountMax) return;
    if (this.#buckets.size >= limits.failedLoginsRememberedCountMax) this.#forgetOne(now);
    this.#buckets.set(key, { left, at: now });
  }

  #forgetOne(now: number): void {
    const [oldest] = this.#buckets.keys();
    for (const key of this.#buckets.keys()) {
      if (this.left(key, now) < this.failuresCountMax) break;
      this.#buckets.delete(key);
    }
    this.#buckets.delete(oldest!);
  }
}

type Charge = readonly [buckets: Buckets, key: string];

export class FailedLogins {
  readonly #byName = new Buckets(limits.failedLoginsByNameCountMax, limits.failedLoginByNameMilliseconds);
  readonly #byAddress = new Buckets(limits.failedLoginsByAddressCountMax, limits.failedLoginByAddressMilliseconds);
  /** Addresses, each with an account name that it has logged in to; the login that is longest ago first. */
  readonly #familiar = new Set<string>();
  /** Logins that wait for checks in flight, in order of arrival. */
  readonly #waiting: (() => void)[] = [];

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /**
   * Takes an attempt for a password check. The caller must report the outcome, once, through the returned function. `overloaded`
   * after too many recent failures of this name or address, and when too many logins wait.
   */
  async attempt(name: string, address: string): Promise<(outcome: CheckOutcome) => void> {
    const from = addressKey(address);
    // Names that no account can have share a bucket: they may have any length, and be many.
    const account = isAccountName(name) ? name : '';
    const pair = `${from} ${account}`;
    for (;;) {
      const now = this.clock.monotonic();
      const charged: Charge[] = [[this.#byAddress, from]];
      if (!this.#familiar.has(pair)) charged.push([this.#byName, account]);
      if (charged.every(([buckets, key]) => buckets.left(key, now) >= 1)) return this.#take(charged, pair, now);
      if (!charged.every(([buckets, key]) => buckets.mayRecover(key, now))) {
        throw new CairnError('overloaded', 'too many failed logins: try again later');
      }
      if (this.#waiting.length >= limits.loginsWaitingCountMax) {
        throw new CairnError('overloaded', 'too many logins at once');
      }
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  #take(charged: readonly Charge[], pair: string, now: number): (outcome: CheckOutcome) => void {
    for (const [buckets, key] of charged) {
      buckets.add(key, now, -1);
      buckets.addPending(key, 1);
    }
    return (outcome) => {
      for (const [buckets, key] of charged) {
        buckets.addPending(key, -1);
        if (outcome !== 'failed') buckets.add(key, this.clock.monotonic(), 1);
      }
      if (outcome === 'succeeded') this.#remember(pair);
      for (const wake of this.#waiting.splice(0)) wake();
    };
  }

  #remember(pair: string): void {
    this.#familiar.delete(pair);
    if (this.#familiar.size >= limits.failedLoginsRememberedCountMax) {
      const [oldest] = this.#familiar;
      this.#familiar.delete(oldest!);
    }
    this.#familiar.add(pair);
  }
}
