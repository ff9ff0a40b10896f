// Limits the bytes that the whole process holds beyond its minimum: buffers that grow, windows that widen. Every
// user has a minimum that needs no grant, takes more from the budget, and gives it back. A refused user goes on
// with its minimum and asks again with its next piece. Nobody waits for a grant, so no user can block another.

import { assert } from '../errors.js';

export class ByteBudget {
  readonly #bytesMax: number;
  readonly #taken: Int32Array;
  readonly #share: Int32Array;

  /**
   * `taken` holds the bytes taken. Threads that share it share one budget, which must be below 2 GiB. `share` counts the bytes that this
   * thread has taken, for `reclaimShare`.
   */
  constructor(bytesMax: number, taken: Int32Array = new Int32Array(1), share: Int32Array = new Int32Array(1)) {
    this.#bytesMax = bytesMax;
    this.#taken = taken;
    this.#share = share;
  }

  get takenBytes(): number {
    return Atomics.load(this.#taken, 0);
  }

  /**
   * Takes all the bytes or none, and returns whether they were granted. Refuses if more than `totalBytesMax` would then be taken.
   */
  take(bytes: number, totalBytesMax: number = this.#bytesMax): boolean {
    const before = Atomics.add(this.#taken, 0, bytes);
    const isGranted = before + bytes <= Math.min(totalBytesMax, this.#bytesMax);
    if (isGranted) this.#share[0]! += bytes;
    else Atomics.sub(this.#taken, 0, bytes);
    return isGranted;
  }

  give(bytes: number): void {
    this.#share[0]! -= bytes;
    const before = Atomics.sub(this.#taken, 0, bytes);
    assert(before >= bytes, 'nobody gives back more than was taken');
  }
}

/** Gives back to the budget what a thread held when it died. */
export function reclaimShare(taken: Int32Array, share: Int32Array): void {
  Atomics.sub(taken, 0, Atomics.exchange(share, 0, 0));
}
