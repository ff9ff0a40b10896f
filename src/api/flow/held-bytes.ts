// The memory of one request, charged to the budget that all requests share.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import { CairnError } from '../../base/errors.js';

export class HeldBytes {
  #bytes = 0;
  #isReleased = false;

  constructor(private readonly budget: ByteBudget) {}

  /** Throws `overloaded` if the budget is exhausted. Does nothing after `release`. */
  take(bytes: number): void {
    if (this.#isReleased) return;
    if (!this.budget.take(bytes)) throw new CairnError('overloaded', 'too many bytes in flight; try again');
    this.#bytes += bytes;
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
