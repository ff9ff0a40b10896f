// Double buffering for one upload: one buffer fills while the store reads the other. The buffers start small and double
// in size while the process's memory budget allows. If the sender stalls, both are freed once the store has read them.

import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { abandonBuffer, returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { kib, mib } from '../../base/units.js';

/**
 * Size of the buffers that an upload passes to the store: initially, at most, and at most while other uploads run, so
 * as not to delay other calls. Each upload has two. The initial size covers `streamWindowBytes`, since data left
 * waiting elsewhere is copied once more.
 */
export const uploadBatchBytesMin = 64 * kib;
export const uploadBatchBytesMax = mib;
export const uploadBatchBytesContendedMax = 256 * kib;

/** The number of uploads in this thread whose buffers have grown. */
let grown = 0;

export class BatchBuffers {
  /** Bytes added so far. */
  totalBytes = 0;
  readonly #size: number;
  readonly #budget: ByteBudget;
  readonly #clock: Clock;
  /** The buffer being filled; allocated on its first bytes. */
  #buffer: Uint8Array | undefined;
  /** Length of the buffer being filled, or of the next one. */
  #length: number;
  #filled = 0;
  /** The other buffer, unless the store is reading it. */
  #idle: Uint8Array | undefined;
  #lent: Uint8Array | undefined;
  #grantedBytes = 0;
  #cancelWatch: (() => void) | undefined;

  /** `size` is the size of the blob. */
  constructor(size: number, { budget, clock }: { readonly budget: ByteBudget; readonly clock: Clock }) {
    this.#size = size;
    this.#budget = budget;
    this.#clock = clock;
    this.#length = Math.min(size, uploadBatchBytesMin);
  }

  get freeBytes(): number {
    return this.#length - this.#filled;
  }

  get isEmpty(): boolean {
    return this.#filled === 0;
  }

  get isFull(): boolean {
    return this.#filled === this.#length && this.#filled > 0;
  }

  /** Copies as many bytes as fit. Returns the rest, or undefined if there is none. */
  add(bytes: Uint8Array): Uint8Array | undefined {
    const fit = bytes.length <= this.freeBytes ? bytes : bytes.subarray(0, this.freeBytes);
    if (fit.length > 0) {
      this.#buffer ??= this.#makeBuffer();
      this.#buffer.set(fit, this.#filled);
    }
    this.#filled += fit.length;
    this.totalBytes += fit.length;
    return fit.length === bytes.length ? undefined : bytes.subarray(fit.length);
  }

  /** Lends the filled bytes until `release`. Undefined if there are none. */
  take(): Uint8Array | undefined {
    if (this.#buffer === undefined) return undefined;
    this.#cancelWatch?.();
    const batch = this.#buffer;
    const filled = this.#filled;
    this.#lent = batch;
    this.#buffer = undefined;
    this.#filled = 0;
    this.#length = this.#nextLength(filled === batch.length);
    return filled === batch.length ? batch : batch.subarray(0, filled);
  }

  #nextLength(wasFull: boolean): number {
    const left = this.#size - this.totalBytes;
    const others = grown - (this.#grantedBytes > 0 ? 1 : 0);
    const most = others > 0 ? uploadBatchBytesContendedMax : uploadBatchBytesMax;
    const wanted = Math.min(2 * this.#length, most);
    const more = 2 * (wanted - this.#length);
    const mayGrow = wasFull && left > wanted && more > 0;
    if (!mayGrow || !this.#budget.take(more, memoryLimits.unprovenBudgetBytes))
      return Math.min(left, this.#length, most);
    if (this.#grantedBytes === 0) grown++;
    this.#grantedBytes += more;
    return wanted;
  }

  #makeBuffer(): Uint8Array {
    const idle = this.#idle;
    if (idle?.length !== this.#length) return takeBuffer(this.#length);
    this.#idle = undefined;
    return idle;
  }

  #dropIdle(): void {
    if (this.#idle !== undefined) returnBuffer(this.#idle);
    this.#idle = undefined;
  }

  /** Called when the store has read the lent buffer and waits for more. */
  release(): void {
    if (this.#lent !== undefined) {
      this.#dropIdle();
      this.#idle = this.#lent;
      this.#lent = undefined;
    }
    this.#cancelWatch?.();
    if (this.#idle !== undefined && this.isEmpty) {
      this.#cancelWatch = this.#clock.after(memoryLimits.stalledPieceMilliseconds, () => this.#giveUp());
    }
  }

  #giveUp(): void {
    if (!this.isEmpty) return;
    this.#dropIdle();
    this.#length = Math.min(this.#size - this.totalBytes, uploadBatchBytesMin);
    this.#giveBack();
  }

  #giveBack(): void {
    if (this.#grantedBytes > 0) grown--;
    this.#budget.give(this.#grantedBytes);
    this.#grantedBytes = 0;
  }

  /** Returns the memory to the budget. A lent buffer stays with the store, which may still be reading it. Idempotent. */
  close(): void {
    this.#cancelWatch?.();
    this.#dropIdle();
    this.#giveBack();
    if (this.#buffer !== undefined) returnBuffer(this.#buffer);
    if (this.#lent !== undefined) abandonBuffer(this.#lent);
    this.#buffer = undefined;
    this.#lent = undefined;
    this.#filled = 0;
  }
}
