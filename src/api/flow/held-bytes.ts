// The bytes that one request makes the process hold, charged to the budget that all requests share.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import { CairnError } from '../../base/errors.js';

export class HeldBytes {
  readonly #budget: ByteBudget;
  #bytes = 0;
  #isReleased = false;

  constructor(budget: ByteBudget) {
    this.#budget = budget;
  }

  /** Charges so many bytes, unless the request is over. `overloaded` when all requests together hold too much. */
  take(bytes: number): void {
    if (this.#isReleased) return;
    if (!this.#budget.take(bytes)) throw new CairnError('overloaded', 'too many bytes are on their way; try again');
    this.#bytes += bytes;
  }

  /** Gives back so many bytes, at most what is charged. */
  give(bytes: number): void {
    const given = Math.min(bytes, this.#bytes);
    this.#budget.give(given);
    this.#bytes -= given;
  }

  /** Ends the request: gives back everything, and charges nothing from then on. */
  release(): void {
    this.#isReleased = true;
    this.#budget.give(this.#bytes);
    this.#bytes = 0;
  }
}
