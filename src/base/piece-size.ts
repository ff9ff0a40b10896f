// How much of a blob or a file is read at once for one reader. Pieces start small and double as the reader takes them, as
// far as the budget grants it: a slow reader makes the server hold little. The first steps may use only a part of the
// budget. The last steps may use all of it, and are for readers that have taken more than all buffers on the way can hold.

import type { ByteBudget } from './async/byte-budget.js';
import { limits } from './limits.js';

export class PieceSize {
  readonly #budget: ByteBudget;
  #bytes: number = limits.firstReadBytes;
  #grantedBytes = 0;
  /** Bytes that the reader has taken since `shrink`. */
  #takenBytes = 0;

  constructor(budget: ByteBudget) {
    this.#budget = budget;
  }

  /** Length of the next piece. */
  get bytes(): number {
    return this.#bytes;
  }

  /** To be called when the reader takes a piece, with its length. */
  taken(bytes: number): void {
    this.#takenBytes += bytes;
  }

  /** To be called once for each piece that is not the last. */
  grow(): void {
    const proven = this.#takenBytes >= limits.provenReaderBytes;
    const grown = Math.min(2 * this.#bytes, proven ? limits.readBytesMax : limits.unprovenReadBytesMax);
    // Two pieces are held: one is being sent while the next is read.
    const more = 2 * (grown - this.#bytes);
    if (more <= 0 || !this.#budget.take(more, proven ? undefined : limits.unprovenBudgetBytes)) return;
    this.#grantedBytes += more;
    this.#bytes = grown;
  }

  /** Starts small again after the reader has stopped. The piece that the reader still has stays charged to the budget. */
  shrink(): void {
    const heldBytes = Math.min(this.#grantedBytes, this.#bytes - limits.firstReadBytes);
    this.#budget.give(this.#grantedBytes - heldBytes);
    this.#grantedBytes = heldBytes;
    this.#bytes = limits.firstReadBytes;
    this.#takenBytes = 0;
  }

  /** To be called when the reader holds no piece any more. */
  giveBack(): void {
    this.#budget.give(this.#grantedBytes);
    this.#grantedBytes = 0;
  }
}
