// Until when blobs stay because somebody was told that they are there. Blobs share a limited number of cells, by their hashes, and
// each cell has the latest time of its blobs: so a promise holds whatever the others do, and costs no more than a write to
// memory. Since every use renews the promise, the cells also tell which blobs were used least lately.
//
// All threads give promises; the thread that owns the store sets the time, and decides what goes. It takes a blob out of sight
// before it looks at the blob's cell, and whoever asks for a blob writes to the cell before looking for the blob. So either
// the owner sees the promise, or the other one finds no blob.

import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { cellOf, raise, type SharedCells } from './shared-cells.js';

export interface SharedLeases {
  /** How long a promise lasts. */
  readonly seconds: number;
  /** The time, in seconds since an arbitrary start, or some that took longer. */
  readonly now: Int32Array<SharedArrayBuffer>;
  /** For each cell the second in which its last promise ends. */
  readonly cells: SharedCells;
}

/** What an earlier process may have promised is not known, so no blob goes before one promise has passed. */
export function shareLeases(seconds: number, cellsCount: number = limits.leaseCellsCount): SharedLeases {
  const now = new Int32Array(new SharedArrayBuffer(4));
  const cells = new Uint32Array(new SharedArrayBuffer(4 * cellsCount)).fill(seconds);
  return { seconds, now, cells };
}

export class Leases {
  readonly #shared: SharedLeases;

  constructor(shared: SharedLeases) {
    this.#shared = shared;
  }

  get now(): number {
    return Atomics.load(this.#shared.now, 0);
  }

  /**
   * For the owner alone, once a second or less often. So a promise never ends early: a thread that is held up for long
   * makes all of them last longer.
   */
  passSecond(): void {
    Atomics.add(this.#shared.now, 0, 1);
  }

  /** To be called before the blobs are looked for. */
  give(hashes: readonly BlobHash[]): void {
    const { seconds, now, cells } = this.#shared;
    // The second that has begun does not count.
    const until = Atomics.load(now, 0) + seconds + 1;
    for (const hash of hashes) raise(cells, hash, until);
    // No processor lets a look-up that follows pass an exchange.
    Atomics.add(now, 0, 0);
  }

  /** The second in which the blob's promise ends, or has ended. */
  endOf(hash: BlobHash): number {
    const { cells } = this.#shared;
    return Atomics.load(cells, cellOf(hash, cells));
  }

  /** Whether anything was promised about the blob since it was known that nothing had been. */
  isKnown(hash: BlobHash): boolean {
    return this.endOf(hash) > 0;
  }

  /** Minds the promises of a process that has just ended, as well. Meanwhile no other thread may give any. */
  inherit({ now, cells }: { readonly now: number; readonly cells: Uint32Array }): void {
    const own = this.#shared.cells;
    for (const [cell, end] of cells.entries()) {
      const until = end === 0 ? 0 : this.now + end - now + 1;
      if (until > own[cell]!) own[cell] = until;
    }
  }

  isRunning(hash: BlobHash): boolean {
    return this.secondsSince(hash) < 0;
  }

  /** Seconds since the blob's last promise has ended; below 0 while it runs. */
  secondsSince(hash: BlobHash): number {
    return this.now - this.endOf(hash);
  }
}
