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
/** The longest single wait, for a call that hangs while the node finishes others. */
export const lagStepsCountMax = 40;
/** The allowance that a node earns per millisecond of the quorum's work, and per millisecond in which it delays nothing. */
const refillRates = { work: 2, idle: 0.25 } as const;
/** The backoff doubles each time that a node runs out, until it has its whole allowance again. */
export const lagBackoffMilliseconds = { first: 250, most: 4000 } as const;
/** The memory that one thread's late writes to a node may keep, and what each of them counts beyond its content. */
export const lateBytesMax = 16 * mib;
const lateWriteOverheadBytes = 4 * kib;

interface Lag {
  spentMilliseconds: number;
  /** The time up to which `spentMilliseconds` is settled. It lies in the future during a backoff. */
  settledAt: number;
  backoffMilliseconds: number;
  lateBytes: number;
}

export class ReplicaLag {
  /** A node that has its whole allowance needs no entry. */
  readonly #lags = new Map<string, Lag>();

  /** `onBehind` is called whenever a node runs out of its allowance. */
  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly onBehind: (nodeId: string) => void = () => {},
  ) {}

  isBehind(nodeId: string): boolean {
    const lag = this.#lags.get(nodeId);
    return lag !== undefined && (lag.lateBytes > 0 || lag.settledAt > this.clock.monotonic());
  }

  /** Records that the node has delayed a quorum for the last `milliseconds`. Concurrent waits count once. */
  charge(nodeId: string, milliseconds: number): void {
    if (this.isBehind(nodeId)) return;
    const lag = this.#lagOf(nodeId);
    const now = this.clock.monotonic();
    const delayed = Math.min(milliseconds, now - lag.settledAt);
    this.#refill(lag, refillRates.idle * (now - lag.settledAt - delayed));
    lag.spentMilliseconds += Math.min(delayed, lagStepMilliseconds);
    lag.settledAt = now;
    if (lag.spentMilliseconds < lagAllowanceMilliseconds) return;
    const { first, most } = lagBackoffMilliseconds;
    lag.spentMilliseconds = lagAllowanceMilliseconds;
    lag.backoffMilliseconds = Math.min(Math.max(2 * lag.backoffMilliseconds, first), most);
    lag.settledAt = now + lag.backoffMilliseconds;
    this.onBehind(nodeId);
  }

  /** Records that the node has finished work for which the quorum needed `milliseconds`. */
  credit(nodeId: string, milliseconds: number): void {
    const lag = this.#lags.get(nodeId);
    if (lag === undefined || this.isBehind(nodeId)) return;
    this.#refill(lag, refillRates.work * milliseconds);
    if (lag.spentMilliseconds === 0) this.#lags.delete(nodeId);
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
    lag.settledAt = this.clock.monotonic() + lag.backoffMilliseconds;
  }

  #refill(lag: Lag, milliseconds: number): void {
    lag.spentMilliseconds = Math.max(0, lag.spentMilliseconds - milliseconds);
    if (lag.spentMilliseconds === 0) lag.backoffMilliseconds = 0;
  }

  #lagOf(nodeId: string): Lag {
    let lag = this.#lags.get(nodeId);
    if (lag === undefined) {
      lag = { spentMilliseconds: 0, settledAt: Number.NEGATIVE_INFINITY, backoffMilliseconds: 0, lateBytes: 0 };
      this.#lags.set(nodeId, lag);
    }
    return lag;
  }
}
