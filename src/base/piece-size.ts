// The adaptive read size of one download. Pieces start small and double as the reader consumes them, budget permitting,
// so a slow reader pins little memory. Early growth may use only a share of the budget. The largest sizes may use all
// of it, and are for readers that have consumed more than the buffers on the path can hold.

import type { ByteBudget } from './async/byte-budget.js';
import { limits } from './limits.js';

export class PieceSize {
  #bytes: number = limits.firstReadBytes;
  #grantedBytes = 0;
  /** Bytes consumed since the last `shrink`. */
  #takenBytes = 0;

  constructor(private readonly budget: ByteBudget) {}

  /** Length of the next piece. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Call when the reader consumes a piece, with its length. */
  taken(bytes: number): void {
    this.#takenBytes += bytes;
  }

  /** Call once for each piece but the last. */
  grow(): void {
    const proven = this.#takenBytes >= limits.provenReaderBytes;
    const grown = Math.min(2 * this.#bytes, proven ? limits.readBytesMax : limits.unprovenReadBytesMax);
    // Two pieces are held: one is being sent while the next is read.
    const more = 2 * (grown - this.#bytes);
    if (more <= 0 || !this.budget.take(more, proven ? undefined : limits.unprovenBudgetBytes)) return;
    this.#grantedBytes += more;
    this.#bytes = grown;
  }

  /** Resets the size after the reader has stalled. The piece that it still holds stays charged to the budget. */
  shrink(): void {
    const heldBytes = Math.min(this.#grantedBytes, this.#bytes - limits.firstReadBytes);
    this.budget.give(this.#grantedBytes - heldBytes);
    this.#grantedBytes = heldBytes;
    this.#bytes = limits.firstReadBytes;
    this.#takenBytes = 0;
  }

  /** Call when the reader no longer holds any piece. */
  giveBack(): void {
    this.budget.give(this.#grantedBytes);
    this.#grantedBytes = 0;
  }
}
