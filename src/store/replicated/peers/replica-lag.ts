// Tells a busy replica from a slow one. A change must wait for a replica or mark it stale, and a mark costs a backfill.
// So each node has an allowance of time for which it may delay changes that already have their quorum: a token bucket.
// The node refills it by finishing work, in proportion to the time that the quorum needed for the same work. A node that
// is about as busy as the others therefore never runs out, however long its queue is, and the wait is backpressure on
// the clients. A node that runs out is behind: changes skip it until its late writes have ended, and for a backoff.

import type { Clock } from '../../../base/clock.js';
import { kib, mib } from '../../../base/units.js';

export const lagAllowanceMilliseconds = 3000;
/** A wait is charged in steps of at most this length, so that a pause of this process costs a node only one step. */
export const lagStepMilliseconds = 250;
/** The longest single wait, for a call in a long queue. */
export const lagStepsCountMax = 40;
/** The allowance that a node earns per millisecond of the quorum's work, and per millisecond in which it delays nothing. */
const refillRates = { work: 2, idle: 0.25 } as const;
/** Work that has overtaken a waiting call by more than this time earns nothing, or small writes would hide a slow link. */
const overtakingMillisecondsMax = 1000;
/** The backoff grows by `factor` each time that a node runs out, unless the last one ended `forgotten` ago. */
export const lagBackoffMilliseconds = { first: 500, factor: 4, most: 15_000, forgotten: 20_000 } as const;
/** The memory that one thread's late writes to a node may keep, and what each of them counts beyond its content. */
export const lateBytesMax = 16 * mib;
const lateWriteOverheadBytes = 4 * kib;

interface Lag {
  spentMilliseconds: number;
  /** The time up to which `spentMilliseconds` is settled. */
  settledAt: number;
  backoffMilliseconds: number;
  backedOffUntil: number;
  /** The oldest call that has recently been charged for. */
  oldest: { readonly beganAt: number; readonly chargedAt: number } | undefined;
  lateBytes: number;
}

export class ReplicaLag {
  /** A node that has never delayed a quorum has no entry. */
  readonly #lags = new Map<string, Lag>();

  /** `onBehind` is called whenever a node runs out of its allowance, or ends a late write. */
  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly onBehind: (nodeId: string) => void = () => {},
  ) {}

  isBehind(nodeId: string): boolean {
    const lag = this.#lags.get(nodeId);
    return lag !== undefined && (lag.lateBytes > 0 || lag.backedOffUntil > this.clock.monotonic());
  }

  /** Records that the node has delayed a quorum for the last `milliseconds`. Concurrent waits count once. */
  charge(nodeId: string, milliseconds: number, callBeganAt?: number): void {
    if (this.isBehind(nodeId)) return;
    const lag = this.#lagOf(nodeId);
    const now = this.clock.monotonic();
    if (callBeganAt !== undefined && callBeganAt <= this.#oldestBeganAt(lag))
      lag.oldest = { beganAt: callBeganAt, chargedAt: now };
    const elapsed = now - Math.max(lag.settledAt, lag.backedOffUntil);
    const delayed = Math.min(milliseconds, elapsed);
    this.#refill(lag, refillRates.idle * (elapsed - delayed));
    lag.spentMilliseconds += Math.min(delayed, lagStepMilliseconds);
    lag.settledAt = now;
    const { first, factor, most, forgotten } = lagBackoffMilliseconds;
    if (now - lag.backedOffUntil > forgotten) lag.backoffMilliseconds = 0;
    if (lag.spentMilliseconds < lagAllowanceMilliseconds) return;
    lag.spentMilliseconds = lagAllowanceMilliseconds;
    lag.backoffMilliseconds = Math.min(Math.max(factor * lag.backoffMilliseconds, first), most);
    this.#backOff(nodeId, lag);
  }

  /** Records that the node has finished work for which the quorum needed `milliseconds`. */
  credit(nodeId: string, milliseconds: number, callBeganAt?: number): void {
    const lag = this.#lags.get(nodeId);
    if (lag === undefined || lag.spentMilliseconds === 0 || this.isBehind(nodeId)) return;
    if (callBeganAt !== undefined && callBeganAt - this.#oldestBeganAt(lag) > overtakingMillisecondsMax) return;
    this.#refill(lag, refillRates.work * milliseconds);
  }

  /** A call that still waits is charged for at every step. */
  #oldestBeganAt({ oldest }: Lag): number {
    const isWaiting = oldest !== undefined && this.clock.monotonic() - oldest.chargedAt < 2 * lagStepMilliseconds;
    return isWaiting ? oldest.beganAt : Number.POSITIVE_INFINITY;
  }

  hasRoomFor(nodeId: string, lateBytes: number): boolean {
    return (this.#lags.get(nodeId)?.lateBytes ?? 0) + lateBytes + lateWriteOverheadBytes <= lateBytesMax;
  }

  /** Records a write that continues without its caller. `endLate` must follow, with the same arguments. */
  beginLate(nodeId: string, bytes: number): void {
    this.#lagOf(nodeId).lateBytes += bytes + lateWriteOverheadBytes;
  }

  endLate(nodeId: string, bytes: number): void {
    const lag = this.#lagOf(nodeId);
    lag.lateBytes -= bytes + lateWriteOverheadBytes;
    this.#backOff(nodeId, lag);
  }

  #backOff(nodeId: string, lag: Lag): void {
    lag.backedOffUntil = this.clock.monotonic() + lag.backoffMilliseconds;
    this.onBehind(nodeId);
  }

  #refill(lag: Lag, milliseconds: number): void {
    lag.spentMilliseconds = Math.max(0, lag.spentMilliseconds - milliseconds);
  }

  #lagOf(nodeId: string): Lag {
    let lag = this.#lags.get(nodeId);
    if (lag === undefined) {
      lag = {
        spentMilliseconds: 0,
        settledAt: Number.NEGATIVE_INFINITY,
        backoffMilliseconds: 0,
        backedOffUntil: Number.NEGATIVE_INFINITY,
        oldest: undefined,
        lateBytes: 0,
      };
      this.#lags.set(nodeId, lag);
    }
    return lag;
  }
}
