// A process-wide memory budget for growing buffers and flow-control windows. Each user has a minimum that needs no
// grant, and takes anything above it from the budget. If refused, it continues with what it has and tries again on its
// next piece. The budget has no queue, so no user can block another by its place in one.

import { assert } from '../errors.js';

export class ByteBudget {
  readonly bytesMax: number;
  /** The users in this thread that cannot continue without a grant, and poll for it. */
  waitersCount = 0;
  readonly #taken: Int32Array;
  readonly #share: Int32Array;

  /**
   * `taken` counts the granted bytes. Threads that share the array share one budget, which must be below 2 GiB. `share`
   * counts this thread's bytes, for `reclaimShare`.
   */
  constructor(bytesMax: number, taken: Int32Array = new Int32Array(1), share: Int32Array = new Int32Array(1)) {
    this.bytesMax = bytesMax;
    this.#taken = taken;
    this.#share = share;
  }

  get takenBytes(): number {
    return Atomics.load(this.#taken, 0);
  }

  /** Takes all the bytes or none, and returns whether they were granted. The total may not exceed `totalBytesMax`. */
  take(bytes: number, totalBytesMax: number = this.bytesMax): boolean {
    const before = Atomics.add(this.#taken, 0, bytes);
    const isGranted = before + bytes <= Math.min(totalBytesMax, this.bytesMax);
    if (isGranted) this.#share[0]! += bytes;
    else Atomics.sub(this.#taken, 0, bytes);
    return isGranted;
  }

  give(bytes: number): void {
    this.#share[0]! -= bytes;
    const before = Atomics.sub(this.#taken, 0, bytes);
    assert(before >= bytes, 'no more bytes are returned than were taken');
  }
}

/** Returns a dead thread's bytes to the budget. */
export function reclaimShare(taken: Int32Array, share: Int32Array): void {
  Atomics.sub(taken, 0, Atomics.exchange(share, 0, 0));
}
