// The memory of one request, charged to the budget that all requests share.
//
// A request waits while it holds memory, so this avoids deadlocks as the banker's algorithm does. Bodies that are charged piece by
// piece may fill only a part of the budget. Beyond that, a body is charged with its whole rest at once, and needs no further grant
// to arrive. Each later stage may fill more of the budget, so that the requests in it can finish.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { mib } from '../../base/units.js';

/** How far each stage may fill the budget. The step to `body` is more than the largest message, even in the smallest budget. */
const shares = { piece: 1 / 4, frames: 1 / 2, body: 5 / 8, processing: 7 / 8 };
/** More than the largest message with its framing, and the share of the smallest budget that this is. */
const [messageBytesMax, messageShareMax] = [17 * mib, 17 / 64];
/** Half of Bazel's default timeout. */
export const budgetWaitMillisecondsMax = 30_000;
/** Other threads refund without notice. */
const pollMilliseconds = 25;
/** In each thread. */
const waitersCountMax = 1024;

/** `frames` is a WebSocket's message, which its handler then receives as a body. */
export type RequestStage = 'frames' | 'body' | 'processing';

/** In a small budget, frames stop earlier. That leaves room to complete one message, and then to copy it as a body. */
function sharesForFrames(budgetBytes: number): typeof shares {
  const message = Math.min(messageBytesMax / budgetBytes, messageShareMax);
  const frames = Math.min(shares.frames, shares.body - message);
  const { body, processing } = shares;
  return { piece: Math.min(shares.piece, frames - message), frames, body, processing };
}

export class HeldBytes {
  #bytes = 0;
  #isReleased = false;
  #isCanceled = false;
  #hasWaitedInVain = false;

  /** A request of another node may fill the whole budget, because a client's request on that node waits for it. */
  constructor(
    private readonly budget: ByteBudget,
    private readonly clock: Clock,
    private readonly isFromNode = false,
  ) {}

  /**
   * Charges `bytes`, and if memory is scarce also the `restBytesMax` that may follow them. Returns the amount, as a promise if it
   * must wait. Beyond the limits of waiting, it does what `take` does.
   */
  reserve(stage: RequestStage, bytes: number, restBytesMax = 0): number | Promise<number> {
    const { bytesMax, waitersCount } = this.budget;
    const bounds = stage === 'frames' ? sharesForFrames(bytesMax) : shares;
    if (bytes === 0 || this.#tryTake(bytes, bounds.piece * bytesMax)) return bytes;
    if (this.#bytes + bytes <= bytesMax) {
      // A larger charge might never fit beside the requests of the stage before.
      const step = bounds[stage] - (stage === 'processing' ? bounds.body : bounds.piece);
      const wanted = Math.max(
        bytes,
        Math.min(bytes + restBytesMax, Math.floor(step * bytesMax), bytesMax - this.#bytes),
      );
      const totalBytesMax = this.isFromNode ? bytesMax : Math.max(bounds[stage] * bytesMax, this.#bytes + wanted);
      if (this.#tryTake(wanted, totalBytesMax)) return wanted;
      if (!this.#hasWaitedInVain && waitersCount < waitersCountMax) return this.#wait(bytes, wanted, totalBytesMax);
    }
    this.take(bytes);
    return bytes;
  }

  async #wait(bytes: number, wanted: number, totalBytesMax: number): Promise<number> {
    const { budget, clock } = this;
    budget.waitersCount++;
    try {
      for (const end = clock.monotonic() + budgetWaitMillisecondsMax; clock.monotonic() < end;) {
        await sleep(clock, pollMilliseconds);
        if (this.#isCanceled || this.#isReleased) throw new CairnError('canceled', 'the request was canceled');
        if (this.#tryTake(wanted, totalBytesMax)) return wanted;
      }
    } finally {
      budget.waitersCount--;
    }
    this.#hasWaitedInVain = true;
    this.take(bytes);
    return bytes;
  }

  /** Makes a wait fail with `canceled`, as `release` does. */
  cancel(): void {
    this.#isCanceled = true;
  }

  /** Throws `overloaded` if the budget is exhausted. Does nothing after `release`. */
  take(bytes: number): void {
    if (!this.#tryTake(bytes, this.budget.bytesMax))
      throw new CairnError('overloaded', 'too many bytes in flight; try again');
  }

  #tryTake(bytes: number, totalBytesMax: number): boolean {
    if (this.#isReleased) return true;
    // A refused attempt counts for a moment, and could make that of another thread fail.
    if (this.budget.takenBytes + bytes > totalBytesMax || !this.budget.take(bytes, totalBytesMax)) return false;
    this.#bytes += bytes;
    return true;
  }

  /** Refunds up to the amount that is charged. */
  give(bytes: number): void {
    const given = Math.min(bytes, this.#bytes);
    this.budget.give(given);
    this.#bytes -= given;
  }

  /** Refunds everything, and ends all charging. */
  release(): void {
    this.#isReleased = true;
    this.budget.give(this.#bytes);
    this.#bytes = 0;
  }
}
