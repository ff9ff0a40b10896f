// The blobs that the next pass over a cache must examine, so that it need not list the store. It is in memory and
// bounded, so it stands for all blobs after a start or an overflow, and once a day for those that a pass has skipped.

import type { Clock } from '../base/clock.js';
import type { BlobHash } from '../base/digest.js';
import { savingsLimits } from '../base/limits/savings.js';

/** After this time, a pass over a cache lists the store again. */
const cacheListingMilliseconds = 24 * 60 * 60_000;

export class Backlog {
  /** Undefined stands for all blobs. */
  #hashes: BlobHash[] | undefined;
  #listedAt = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  get isEmpty(): boolean {
    return this.#hashes?.length === 0;
  }

  add(hash: BlobHash): void {
    const isOld = this.clock.monotonic() - this.#listedAt >= cacheListingMilliseconds;
    if (isOld || this.#hashes?.length === savingsLimits.conversionBacklogCountMax) this.#hashes = undefined;
    this.#hashes?.push(hash);
  }

  /** Passes the blobs to `work`, or undefined for all blobs. They stay in the backlog unless it returns true. */
  async drain(work: (hashes: readonly BlobHash[] | undefined) => Promise<boolean>): Promise<void> {
    const taken = this.#hashes;
    this.#hashes = [];
    if (taken === undefined) this.#listedAt = this.clock.monotonic();
    let isDone = false;
    try {
      isDone = await work(taken);
    } finally {
      if (!isDone && taken === undefined) this.#hashes = undefined;
      if (!isDone) for (const hash of taken ?? []) this.add(hash);
    }
  }
}
