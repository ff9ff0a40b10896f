// Blob leases and recency. A cache that reports a blob as present does not evict it until the lease expires. Blobs share
// a fixed number of cells by hash, and each cell has the latest expiry of its blobs. So a lease can be too long but
// never too short, and granting one is a single memory write. A use that promises nothing, such as a read, is recorded
// in a second table of cells. The later of the two gives the LRU order.
//
// Any thread grants leases; the main thread advances the clock and evicts. The evictor hides a blob before it reads the
// cell, and a reader writes the cell before it looks the blob up. So either the evictor sees the lease, or the reader
// misses the blob.

import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { cellOf, raise, type SharedCells } from './shared-cells.js';

export interface LeasePolicy {
  /** Whether a full cache evicts leased blobs instead of refusing writes. */
  readonly breaksLeases: boolean;
  /** Read-only callers may lease this many bytes for a full period immediately, and as many again in each period. */
  readonly readerBytes: number;
}

export interface SharedLeases extends LeasePolicy {
  readonly seconds: number;
  /** The lease clock: seconds since an arbitrary start. It may run slow, but never fast. */
  readonly now: Int32Array<SharedArrayBuffer>;
  readonly cells: SharedCells;
  /** Like `cells`, for uses without a lease: when a lease granted at the last such use would expire. */
  readonly uses: SharedCells;
  /** 1 for each cell whose expiry may be in the durable record of idle leases: see `idle-leases.ts`. */
  readonly recorded: Uint8Array<SharedArrayBuffer>;
  /** The readers' token bucket, as the lease time in microseconds at which it is full again. */
  readonly readersPaidUntil: BigInt64Array<SharedArrayBuffer>;
}

/** Every blob starts with one full lease, because the leases of the previous process are unknown. */
export function shareLeases(
  seconds: number,
  cellsCount: number = limits.leaseCellsCount,
  { breaksLeases = false, readerBytes = Number.POSITIVE_INFINITY }: Partial<LeasePolicy> = {},
): SharedLeases {
  return {
    seconds,
    breaksLeases,
    readerBytes,
    now: new Int32Array(new SharedArrayBuffer(4)),
    cells: new Uint32Array(new SharedArrayBuffer(4 * cellsCount)).fill(seconds),
    uses: new Uint32Array(new SharedArrayBuffer(4 * cellsCount)),
    recorded: new Uint8Array(new SharedArrayBuffer(cellsCount)),
    readersPaidUntil: new BigInt64Array(new SharedArrayBuffer(8)),
  };
}

/** The expiry to save for a cell. A use without a lease is saved as an expired lease, which keeps its LRU rank. */
export function savedExpiry({ cells, uses }: SharedLeases, cell: number, now: number): number {
  return Math.max(cells[cell]!, Math.min(uses[cell]!, now));
}

/** Resolves when the durable record of idle leases no longer covers the cells. */
export type Unrecord = (cells: readonly number[]) => Promise<void>;

export class Leases {
  constructor(
    private readonly shared: SharedLeases,
    private readonly unrecord: Unrecord = async () => {},
  ) {}

  get now(): number {
    return Atomics.load(this.shared.now, 0);
  }

  /** The lease duration. */
  get seconds(): number {
    return this.shared.seconds;
  }

  /** The expiry of a lease that is granted now. The current, partial second does not count. */
  get latestExpiry(): number {
    return this.now + this.shared.seconds + 1;
  }

  get breaksLeases(): boolean {
    return this.shared.breaksLeases;
  }

  /** Main thread only, at most once a second. A stall therefore extends all leases, and none expires early. */
  advanceClock(): void {
    Atomics.add(this.shared.now, 0, 1);
  }

  /** Must be called before the blobs are looked up. No client may learn of the lease before `untilDurable` allows it. */
  grant(hashes: readonly BlobHash[]): void {
    const { now, cells } = this.shared;
    const until = this.latestExpiry;
    for (const hash of hashes) raise(cells, hash, until);
    // A memory barrier: the lookup that follows cannot be reordered before this read-modify-write.
    Atomics.add(now, 0, 0);
  }

  /** Resolves when the leases just granted would survive a crash. Undefined if they already would, as most do. */
  untilDurable(hashes: readonly BlobHash[]): Promise<void> | undefined {
    const { cells, recorded } = this.shared;
    let outdated: number[] | undefined;
    for (const hash of hashes) {
      const cell = cellOf(hash, cells);
      if (Atomics.load(recorded, cell) === 0) continue;
      outdated ??= [];
      outdated.push(cell);
    }
    return outdated && this.unrecord(outdated);
  }

  /** Records a use that promises nothing. */
  touch(hash: BlobHash): void {
    raise(this.shared.uses, hash, this.latestExpiry);
  }

  /**
   * Charges the budget of read-only callers for leasing the blobs: each size, times the seconds by which its lease would
   * grow. Returns false, and charges nothing, if the budget is too small.
   */
  chargeReaders(blobs: readonly { readonly hash: BlobHash; readonly size: number }[]): boolean {
    const { readerBytes, readersPaidUntil } = this.shared;
    const { now, latestExpiry } = this;
    let byteSeconds = 0;
    for (const { hash, size } of blobs) {
      byteSeconds += size * Math.max(0, latestExpiry - Math.max(now, this.expiryOf(hash)));
    }
    const cost = byteSeconds === 0 ? 0 : Math.ceil((1e6 * byteSeconds) / readerBytes);
    for (;;) {
      const before = Atomics.load(readersPaidUntil, 0);
      const after = Math.max(Number(before), 1e6 * now) + cost;
      if (after > 1e6 * latestExpiry) return false;
      if (Atomics.compareExchange(readersPaidUntil, 0, before, BigInt(after)) === before) return true;
    }
  }

  /** When the blob's lease expires or expired, by the lease clock. */
  expiryOf(hash: BlobHash): number {
    const { cells } = this.shared;
    return Atomics.load(cells, cellOf(hash, cells));
  }

  /** The blob's LRU rank: when a lease granted at its last use would expire. 0 if no use is known. */
  rankOf(hash: BlobHash): number {
    const { uses } = this.shared;
    return Math.max(this.expiryOf(hash), Atomics.load(uses, cellOf(hash, uses)));
  }

  /** Merges in the leases of the previous process. No other thread may grant leases during the call. */
  inherit({ now, cells }: { readonly now: number; readonly cells: Uint32Array }): void {
    const own = this.shared.cells;
    const shift = this.now - now + 1;
    for (let cell = 0; cell < cells.length; cell++) {
      const until = cells[cell] === 0 ? 0 : cells[cell]! + shift;
      if (until > own[cell]!) own[cell] = until;
    }
  }

  isActive(hash: BlobHash): boolean {
    return this.now < this.expiryOf(hash);
  }

  /** This server's vote on an eviction: see `DeletionCause`. */
  retains(hash: BlobHash, unusedSeconds: number): boolean {
    if (!this.breaksLeases && this.isActive(hash)) return true;
    const rank = this.rankOf(hash);
    return rank > 0 && this.now - rank < unusedSeconds;
  }
}
