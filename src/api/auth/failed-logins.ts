// Rate limits password guessing, with one token bucket per account name and one per address. An attempt is charged to
// both before the check, so that concurrent guesses gain nothing, and is refunded unless it was a new wrong guess. If
// in-flight checks have emptied a bucket, a login waits for their results. An address that has logged in to an account
// before is exempt from that account's bucket, so that an attacker cannot lock the owner out. Memory is bounded:
// the least recently changed bucket is dropped first.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { Logger } from '../../base/monitoring/logger.js';
import { isAccountName } from './account-records.js';
import { addressKey } from './connection.js';

/** Consecutive failed logins that lock an account name, and the time until one more attempt is allowed. */
export const failedLoginsByNameCountMax = 20;
export const failedLoginByNameMilliseconds = 30_000;
/** The same lockout per client address, which many users may share. Registrations count as attempts. */
export const failedLoginsByAddressCountMax = 60;
const failedLoginByAddressMilliseconds = 10_000;
/** Lockouts that the health report names, and for how long after the last failure that has caused one. */
const lockoutsReportedCountMax = 16;
export const lockoutReportedMilliseconds = 300_000;
/** Logins queued behind earlier attempts with the same name or address. */
export const loginsWaitingCountMax = 1024;

/**
 * `repeated` is a wrong password that has been charged before. `undecided` means that the server could not check the
 * password.
 */
export type CheckOutcome = 'succeeded' | 'failed' | 'repeated' | 'undecided';

/** Only an existing account is named in a lockout, because any other name may be a password in the wrong field. */
type Report = (outcome: CheckOutcome, existingAccount?: string) => void;

/** A bucket that failed logins have emptied. */
export interface Lockout {
  /** Undefined if the address itself is locked out. */
  readonly account: string | undefined;
  /** The address of the last failure. */
  readonly address: string;
}

interface Bucket {
  left: number;
  at: number;
}

class Buckets {
  readonly #buckets = boundedMap<string, Bucket>(accessLimits.failedLoginsRememberedCountMax);
  /** Attempts charged for in-flight checks, which may still be refunded. */
  readonly #pending = new Map<string, number>();

  constructor(
    private readonly failuresCountMax: number,
    private readonly refillMilliseconds: number,
  ) {}

  left(key: string, now: number): number {
    const bucket = this.#buckets.peek(key);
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
    if (left === this.failuresCountMax) this.#buckets.delete(key);
    else this.#buckets.set(key, { left, at: now });
  }
}

type Charge = readonly [buckets: Buckets, key: string];

export class FailedLogins {
  readonly #byName = new Buckets(failedLoginsByNameCountMax, failedLoginByNameMilliseconds);
  readonly #byAddress = new Buckets(failedLoginsByAddressCountMax, failedLoginByAddressMilliseconds);
  /** The pairs of address and account name with a successful login. */
  readonly #familiar = boundedMap<string, true>(accessLimits.failedLoginsRememberedCountMax);
  /** Logins waiting for in-flight checks, in arrival order. */
  readonly #waiting: (() => void)[] = [];
  readonly #lockouts = boundedMap<string, Lockout & { readonly until: number }>(lockoutsReportedCountMax);

  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  /** The recent lockouts, latest first. They outlast their cause, since a bucket has a token again within seconds. */
  lockouts(): Lockout[] {
    const now = this.clock.monotonic();
    return [...this.#lockouts.entries()].flatMap(([, { until, ...lockout }]) => (until > now ? [lockout] : []));
  }

  /**
   * Charges one attempt. The caller must report the outcome exactly once through the returned function. Throws
   * `overloaded` after too many recent failures for this name or address, or if too many logins are waiting.
   */
  async attempt(name: string, address: string): Promise<Report> {
    const from = addressKey(address);
    // Invalid names share one bucket, since their length and number are unbounded.
    const account = isAccountName(name) ? name : '';
    const pair = `${from} ${account}`;
    for (;;) {
      const now = this.clock.monotonic();
      const charged: Charge[] = [[this.#byAddress, from]];
      if (!this.#familiar.has(pair)) charged.push([this.#byName, account]);
      if (charged.every(([buckets, key]) => buckets.left(key, now) >= 1))
        return this.#take(charged, pair, address, now);
      if (!charged.every(([buckets, key]) => buckets.mayRecover(key, now))) {
        throw new CairnError('overloaded', 'too many failed logins: try again later');
      }
      if (this.#waiting.length >= loginsWaitingCountMax) {
        throw new CairnError('overloaded', 'too many concurrent logins');
      }
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  #take(charged: readonly Charge[], pair: string, address: string, now: number): Report {
    for (const [buckets, key] of charged) {
      buckets.add(key, now, -1);
      buckets.addPending(key, 1);
    }
    return (outcome, existingAccount) => {
      for (const [buckets, key] of charged) {
        buckets.addPending(key, -1);
        if (outcome !== 'failed') buckets.add(key, this.clock.monotonic(), 1);
        else if (buckets.mayRecover(key, this.clock.monotonic())) continue;
        else if (buckets === this.#byAddress) this.#recordLockout(`address ${key}`, { account: undefined, address });
        else if (existingAccount) this.#recordLockout(`account ${key}`, { account: existingAccount, address });
      }
      if (outcome === 'succeeded') this.#familiar.set(pair, true);
      for (const wake of this.#waiting.splice(0)) wake();
    };
  }

  #recordLockout(key: string, lockout: Lockout): void {
    const now = this.clock.monotonic();
    const isKnown = (this.#lockouts.peek(key)?.until ?? now) > now;
    if (!isKnown) this.logger.warn(lockout, 'too many failed logins: further ones are refused');
    this.#lockouts.set(key, { ...lockout, until: now + lockoutReportedMilliseconds });
  }
}
