// Decides whether a small read runs synchronously or in the thread pool. From the page cache, a synchronous read takes
// a few microseconds, far less than a hand-over to the pool; from the disk, it blocks the event loop. Node cannot
// predict which it will be, so this class keeps a balance: each synchronous read earns the measured cost of a hand-over
// and is charged its own duration. Run queue delay is not charged, since it dominates on a busy machine and would delay
// the pool's threads too. When the balance goes negative, synchronous reads pause, with exponential backoff.

import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';

export class PromptReads {
  /** What `#waited` returned last. */
  #waitedMilliseconds = 0;
  #balanceMilliseconds = 0;
  #resumesAt = Number.NEGATIVE_INFINITY;
  #pauseMilliseconds = 0;
  /** A moving average of this thread's time to hand a read to the pool. */
  #handOverMilliseconds = 0;

  /** `waited` returns this thread's total run queue delay, in milliseconds. */
  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly waited: () => number,
  ) {}

  /** Returns the result of `read`. Undefined, without reading, if `bytes` is too large or reads are paused. */
  attempt(bytes: number, read: () => number): number | undefined {
    if (bytes > limits.promptReadBytesMax) return undefined;
    const start = this.clock.monotonic();
    if (start < this.#resumesAt) return undefined;
    const got = read();
    const end = this.clock.monotonic();
    // Cap the charge: a longer duration means that the process was suspended, not that the disk was slow.
    const charge = Math.min(this.#timeOf(end - start), limits.promptReadChargeMillisecondsMax);
    this.#balanceMilliseconds += this.#worthMilliseconds(bytes) - charge;
    if (this.#balanceMilliseconds < 0) this.#pause(end);
    else if (this.#balanceMilliseconds > limits.promptReadCreditMillisecondsMax) {
      this.#balanceMilliseconds = limits.promptReadCreditMillisecondsMax;
      this.#pauseMilliseconds = 0;
    }
    return got;
  }

  /** Must wrap every read that is sent to the thread pool. */
  handOver(read: () => void): void {
    const start = this.clock.monotonic();
    read();
    const took = Math.min(this.clock.monotonic() - start, limits.promptReadChargeMillisecondsMax);
    this.#handOverMilliseconds += (took - this.#handOverMilliseconds) / limits.promptReadHandOversCount;
  }

  /** What the read would cost on a thread: the hand-over there and back, and the copying. */
  #worthMilliseconds(bytes: number): number {
    const copying = bytes / limits.promptReadCopiedBytesPerMicrosecond / 1000;
    return Math.max(limits.promptReadCreditMicrosecondsMin / 1000, this.#handOverMilliseconds) + copying;
  }

  /**
   * For a slow read, subtracts the run queue delay since the last slow read. Most of it belongs to this read: if all
   * reads are slow, they follow each other closely.
   */
  #timeOf(milliseconds: number): number {
    if (milliseconds <= limits.promptReadSlowMicroseconds / 1000) return milliseconds;
    const before = this.#waitedMilliseconds;
    this.#waitedMilliseconds = this.waited();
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
