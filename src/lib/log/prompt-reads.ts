// Decides whether a small read is made at once, in this turn of the event loop, or by the thread pool. If the system has
// the bytes in memory, a read at once takes a few microseconds, and handing it to a thread many times that. But a read
// that goes to the disk blocks the event loop. No call of Node tells the two apart beforehand, so an account is kept: each
// read at once earns the time that a thread would have cost, and is charged the time it took. Time in which this thread
// waited for a processor is not charged: on a busy machine it is most of the total, and the pool's threads would have
// waited, too. There it also takes much longer to wake a thread, so what reads at once earn is measured where reads are handed
// over. When the account is overdrawn, no read is made at once for a while, each time in a row for twice as long.

import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';

export class PromptReads {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #waited: () => number;
  /** What `#waited` returned last. */
  #waitedMilliseconds = 0;
  #balanceMilliseconds = 0;
  #resumesAt = Number.NEGATIVE_INFINITY;
  #pauseMilliseconds = 0;
  /** What handing a read to a thread took this one lately, on average. */
  #handOverMilliseconds = 0;

  /** `waited` tells how many milliseconds this thread has waited for a processor so far. */
  constructor(clock: Pick<Clock, 'monotonic'>, waited: () => number) {
    this.#clock = clock;
    this.#waited = waited;
  }

  /** Returns what `read` returns. Undefined, without calling it, for many bytes or while reads at once do not pay. */
  attempt(bytes: number, read: () => number): number | undefined {
    if (bytes > limits.promptReadBytesMax) return undefined;
    const start = this.#clock.monotonic();
    if (start < this.#resumesAt) return undefined;
    const got = read();
    const end = this.#clock.monotonic();
    // No disk takes longer than this maximum: the process itself was suspended.
    const charge = Math.min(this.#timeOf(end - start), limits.promptReadChargeMillisecondsMax);
    this.#balanceMilliseconds += this.#worthMilliseconds(bytes) - charge;
    if (this.#balanceMilliseconds < 0) this.#pause(end);
    else if (this.#balanceMilliseconds > limits.promptReadCreditMillisecondsMax) {
      this.#balanceMilliseconds = limits.promptReadCreditMillisecondsMax;
      this.#pauseMilliseconds = 0;
    }
    return got;
  }

  /** To be used for every read that the thread pool makes. */
  handOver(read: () => void): void {
    const start = this.#clock.monotonic();
    read();
    const took = Math.min(this.#clock.monotonic() - start, limits.promptReadChargeMillisecondsMax);
    this.#handOverMilliseconds += (took - this.#handOverMilliseconds) / limits.promptReadHandOversCount;
  }

  /** What the read would cost on a thread: the hand-over there and back, and the copying. */
  #worthMilliseconds(bytes: number): number {
    const copying = bytes / limits.promptReadCopiedBytesPerMicrosecond / 1000;
    return Math.max(limits.promptReadWorthMicroseconds / 1000, this.#handOverMilliseconds) + copying;
  }

  /**
   * Subtracts the time that the thread waited for a processor since the last slow read.
   * Most of that fell into this read; if all reads are slow, little time lies between them.
   */
  #timeOf(milliseconds: number): number {
    if (milliseconds <= limits.promptReadSlowMicroseconds / 1000) return milliseconds;
    const before = this.#waitedMilliseconds;
    this.#waitedMilliseconds = this.#waited();
    return Math.max(0, milliseconds - (this.#waitedMilliseconds - before));
  }

  #pause(now: number): void {
    this.#balanceMilliseconds = 0;
    this.#pauseMilliseconds = Math.min(
      Math.max(2 * this.#pauseMilliseconds, limits.promptReadPauseMillisecondsMin),
      limits.promptReadPauseMillisecondsMax,
    );
    this.#resumesAt = now + this.#pauseMilliseconds;
  }
}
