// The adaptive read size of one download. Pieces start small and double as the reader consumes them, budget permitting,
// so a slow reader pins little memory. Early growth may use only a share of the budget. The largest sizes may use all
// of it, and are for readers that have consumed more than the buffers on the path can hold.

import type { ByteBudget } from '../async/byte-budget.js';
import { memoryLimits } from '../limits/memory.js';
import { storeLimits } from '../limits/store.js';
import { kib, mib } from '../units.js';

/**
 * Largest read until the client has consumed `provenReaderBytes`, which is more than sockets and windows can buffer.
 * After that the limit is `readBytesMax`.
 */
export const unprovenReadBytesMax = 256 * kib;
export const provenReaderBytes = 16 * mib;

export class PieceSize {
  #bytes: number = memoryLimits.firstReadBytes;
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

  /** Starts with the largest size, if the budget is nearly idle. */
  startLarge(): void {
    this.#growTo(storeLimits.readBytesMax, memoryLimits.eagerBudgetBytes);
  }

  /** Call once for each piece but the last. */
  grow(): void {
    const proven = this.#takenBytes >= provenReaderBytes;
    const grown = Math.min(2 * this.#bytes, proven ? storeLimits.readBytesMax : unprovenReadBytesMax);
    this.#growTo(grown, proven ? undefined : memoryLimits.unprovenBudgetBytes);
  }

  #growTo(grown: number, totalBytesMax: number | undefined): void {
    // Two pieces are held: one is being sent while the next is read.
    const more = 2 * (grown - this.#bytes);
    if (more <= 0 || !this.budget.take(more, totalBytesMax)) return;
    this.#grantedBytes += more;
    this.#bytes = grown;
  }

  /** Resets the size after the reader has stalled. The piece that it still holds stays charged to the budget. */
  shrink(): void {
    const heldBytes = Math.min(this.#grantedBytes, this.#bytes - memoryLimits.firstReadBytes);
    this.budget.give(this.#grantedBytes - heldBytes);
    this.#grantedBytes = heldBytes;
    this.#bytes = memoryLimits.firstReadBytes;
    this.#takenBytes = 0;
  }

  /** Call when the reader no longer holds any piece. */
  giveBack(): void {
    this.budget.give(this.#grantedBytes);
    this.#grantedBytes = 0;
  }
}
