// Blob leases. A cache that reports a blob as present does not evict it until the lease expires. Blobs share a fixed
// number of cells by hash, and each cell has the latest expiry of its blobs. So a lease can be too long but never too
// short, and granting one is a single memory write. Every use renews the lease, so the cells also give the LRU order.
//
// Any thread grants leases; the main thread advances the clock and evicts. The evictor hides a blob before it reads the
// cell, and a reader writes the cell before it looks the blob up. So either the evictor sees the lease, or the reader
// misses the blob.

import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { cellOf, raise, type SharedCells } from './shared-cells.js';

export interface SharedLeases {
  readonly seconds: number;
  /** The lease clock: seconds since an arbitrary start. It may run slow, but never fast. */
  readonly now: Int32Array<SharedArrayBuffer>;
  readonly cells: SharedCells;
}

/** Every blob starts with one full lease, because the leases of the previous process are unknown. */
export function shareLeases(seconds: number, cellsCount: number = limits.leaseCellsCount): SharedLeases {
  const now = new Int32Array(new SharedArrayBuffer(4));
  const cells = new Uint32Array(new SharedArrayBuffer(4 * cellsCount)).fill(seconds);
  return { seconds, now, cells };
}

export class Leases {
  constructor(private readonly shared: SharedLeases) {}

  get now(): number {
    return Atomics.load(this.shared.now, 0);
  }

  /** Main thread only, at most once a second. A stall therefore extends all leases, and none expires early. */
  advanceClock(): void {
    Atomics.add(this.shared.now, 0, 1);
  }

  /** Must be called before the blobs are looked up. */
  grant(hashes: readonly BlobHash[]): void {
    const { seconds, now, cells } = this.shared;
    // The current, partial second does not count.
    const until = Atomics.load(now, 0) + seconds + 1;
    for (const hash of hashes) raise(cells, hash, until);
    // A memory barrier: the lookup that follows cannot be reordered before this read-modify-write.
    Atomics.add(now, 0, 0);
  }

  /** When the blob's lease expires or expired, by the lease clock. */
  expiryOf(hash: BlobHash): number {
    const { cells } = this.shared;
    return Atomics.load(cells, cellOf(hash, cells));
  }

  /** False only if the blob is known never to have had a lease. */
  isKnown(hash: BlobHash): boolean {
    return this.expiryOf(hash) > 0;
  }

  /** Merges in the leases of the previous process. No other thread may grant leases during the call. */
  inherit({ now, cells }: { readonly now: number; readonly cells: Uint32Array }): void {
    const own = this.shared.cells;
    for (const [cell, end] of cells.entries()) {
      const until = end === 0 ? 0 : this.now + end - now + 1;
      if (until > own[cell]!) own[cell] = until;
    }
  }

  isActive(hash: BlobHash): boolean {
    return this.secondsSinceExpiry(hash) < 0;
  }

  /** Negative while the lease is active. */
  secondsSinceExpiry(hash: BlobHash): number {
    return this.now - this.expiryOf(hash);
  }
}
