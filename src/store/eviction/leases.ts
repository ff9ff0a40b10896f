// The time of last use and the lease of each blob in a cache. A cache that reports a blob as present does not evict it
// until the lease expires. A blob's entry in the `UseTable` has three times on the lease clock:
//   use     when a lease granted at its last use without one, such as a read, would expire
//   lease   when its lease expires
//   write   when the lease of its last write expires. The upload of a value withdraws this one
// The latest of them is its LRU rank. A lease that gets no entry goes to a cell that blobs share by hash, so a lease can
// be too long but never too short.
//
// Any thread grants leases; the main thread advances the clock and evicts. The evictor hides a blob before it reads the
// lease, and a reader writes the lease before it looks the blob up. So either the evictor sees the lease, or the reader
// misses the blob.

import type { BlobHash } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import { raiseAt } from '../gc/shared-cells.js';
import { field, flag, highKey, lowKey, type SharedUseTable, shareUseTable, shareWords, UseTable } from './use-table.js';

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
  readonly table: SharedUseTable;
  /** The expiry of blobs without an entry, until a census has given each stored blob one. */
  readonly assumed: Int32Array<SharedArrayBuffer>;
  /** The times that got no entry. Usually untouched, and so without physical memory. */
  readonly cells: Int32Array<SharedArrayBuffer>;
  readonly useCells: Int32Array<SharedArrayBuffer>;
  /** 1 once any of those cells is used. */
  readonly hasCells: Int32Array<SharedArrayBuffer>;
  /** The readers' token bucket, as the lease time in microseconds at which it is full again. */
  readonly readersPaidUntil: BigInt64Array<SharedArrayBuffer>;
}

/** Every blob starts with one full lease, because the leases of the previous process are unknown. */
export function shareLeases(
  seconds: number,
  chainsCount: number = gcLimits.useChainsCountMin,
  { breaksLeases = false, readerBytes = Number.POSITIVE_INFINITY }: Partial<LeasePolicy> = {},
): SharedLeases {
  return {
    seconds,
    breaksLeases,
    readerBytes,
    now: shareWords(1),
    table: shareUseTable(chainsCount),
    assumed: shareWords(1).fill(Math.min(seconds, timeMax)),
    cells: shareWords(gcLimits.leaseCellsCount),
    useCells: shareWords(chainsCount),
    hasCells: shareWords(1),
    readersPaidUntil: new BigInt64Array(new SharedArrayBuffer(8)),
  };
}

/** The end of the lease clock, after 68 years. */
export const timeMax = 2 ** 31 - 1;

/** Resolves when the durable record of idle leases no longer has these entries of the table. */
export type Unrecord = (entries: readonly number[]) => Promise<void>;

type Time = (typeof field)['use' | 'lease' | 'write'];

export class Leases {
  readonly table: UseTable;

  constructor(
    readonly shared: SharedLeases,
    private readonly unrecord: Unrecord = async () => {},
  ) {
    this.table = new UseTable(shared.table);
  }

  get now(): number {
    return Atomics.load(this.shared.now, 0);
  }

  /** The lease duration. */
  get seconds(): number {
    return this.shared.seconds;
  }

  /** The expiry of a lease that is granted now. The current, partial second does not count. */
  get latestExpiry(): number {
    return Math.min(this.now + this.shared.seconds + 1, timeMax);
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
    this.#raiseAll(hashes, field.lease);
  }

  /**
   * Like `grant`, for blobs that may be absent. Returns the indexes of those that it skips, because they have no entry,
   * and of those that need `untilDurable`.
   */
  renew(hashes: readonly BlobHash[]): { readonly skipped: number[]; readonly recorded: number[] } {
    const { table, breaksLeases, latestExpiry } = this;
    if (hashes.length > 1) table.prefetch(hashes.map(lowKey));
    return table.consistently(() => {
      const [skipped, recorded]: [number[], number[]] = [[], []];
      for (let index = 0; index < hashes.length; index++) {
        const entry = this.#find(hashes[index]!);
        if (entry === 0) skipped.push(index);
        else table.raise(entry, field.lease, latestExpiry);
        if (!breaksLeases && table.has(entry, flag.recorded)) recorded.push(index);
      }
      return { skipped, recorded };
    });
  }

  /** Like `grant`, for a store that finds or commits the blob of a write. Only a later `grant` makes this lease final. */
  grantToWrite(hash: BlobHash): void {
    this.#raiseAll([hash], field.write);
  }

  /** Turns the lease of `grantToWrite` into a use, because the blob was uploaded as a value. */
  withdrawFromWrite(hash: BlobHash): void {
    this.touch(hash);
    // The use keeps the entry from being removed.
    const entry = this.table.consistently(() => this.#find(hash));
    if (entry === 0) return;
    this.table.mark(entry, flag.value);
    this.table.set(entry, field.write, 0);
  }

  /** Whether `withdrawFromWrite` may have taken the lease of another write of the blob. */
  wasWithdrawn(hash: BlobHash): boolean {
    return this.table.consistently(() => this.table.has(this.#find(hash), flag.value));
  }

  /**
   * Whether the blob's lease dates from its upload, or from that of `value`, which names it and followed soon. False if a client
   * has checked its presence since, or has uploaded by itself what is also a value. Main thread only.
   */
  isLeasedOnlyByUpload(hash: BlobHash, value: BlobHash): boolean {
    const writeOf = (blob: BlobHash) => this.table.get(this.#find(blob), field.write);
    const [own, ofValue] = [writeOf(hash), writeOf(value)];
    // The lease of an older blob may be that of another build, which has had a hit.
    const uploaded = ofValue <= own + gcLimits.resultAfterOutputSecondsMax ? Math.max(own, ofValue) : own;
    // The clock may tick between the commit of a write and its lease.
    return !this.wasWithdrawn(hash) && this.expiryOf(hash) <= uploaded + 1;
  }

  /** Records a use that promises nothing. The blob should exist. */
  touch(hash: BlobHash): void {
    this.#raiseAll([hash], field.use);
  }

  #raiseAll(hashes: readonly BlobHash[], time: Time): void {
    const until = this.latestExpiry;
    this.table.consistently(() => {
      for (const hash of hashes) this.raise(lowKey(hash), highKey(hash), time, until);
    });
  }

  /** Raises a time of the blob with this key. Returns its entry, or 0 if it gets none. */
  raise(low: number, high: number, time: Time, until: number): number {
    const entry = this.table.findOrAdd(low, high, this.shared.assumed[0]!);
    if (entry === 0) this.raiseCell(low, until, time);
    else this.table.raise(entry, time, until);
    return entry;
  }

  raiseCell(low: number, until: number, time: Time = field.lease): void {
    const cells = time === field.use ? this.shared.useCells : this.shared.cells;
    Atomics.store(this.shared.hasCells, 0, 1);
    raiseAt(cells, low & (cells.length - 1), until);
  }

  #find(hash: BlobHash): number {
    return this.table.find(lowKey(hash), highKey(hash));
  }

  #cell(cells: Int32Array, low: number): number {
    return Atomics.load(this.shared.hasCells, 0) === 0 ? 0 : Atomics.load(cells, low & (cells.length - 1));
  }

  /** Resolves when the leases just granted would survive a crash. Undefined if they already would, as most do. */
  untilDurable(hashes: readonly BlobHash[]): Promise<void> | undefined {
    if (this.breaksLeases) return undefined;
    const { table } = this;
    const outdated = table.consistently(() =>
      hashes.map((hash) => this.#find(hash)).filter((entry) => table.has(entry, flag.recorded)),
    );
    return outdated.length === 0 ? undefined : this.unrecord(outdated);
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

  /** When the blob's lease expires or expired, by the lease clock. Exact on the main thread. */
  expiryOf(hash: BlobHash): number {
    return this.expiryAt(this.#find(hash), lowKey(hash));
  }

  /** Like `expiryOf`, by the blob's entry. A blob without one needs `low`. */
  expiryAt(entry: number, low = this.table.get(entry, field.low)): number {
    const { table, shared } = this;
    const own =
      entry === 0 ? shared.assumed[0]! : Math.max(table.get(entry, field.write), table.get(entry, field.lease));
    return Math.max(own, this.#cell(shared.cells, low));
  }

  /** The blob's LRU rank: when a lease granted at its last use would expire. 0 if no use is known. */
  rankOf(hash: BlobHash): number {
    return this.rankAt(this.#find(hash), lowKey(hash));
  }

  rankAt(entry: number, low = this.table.get(entry, field.low)): number {
    const expiry = this.expiryAt(entry, low);
    return Math.max(expiry, entry === 0 ? this.#cell(this.shared.useCells, low) : this.table.get(entry, field.use));
  }

  /** The time since the blob's last use. Infinite if none is known. */
  idleSeconds(hash: BlobHash): number {
    const rank = this.rankOf(hash);
    return rank === 0 ? Number.POSITIVE_INFINITY : Math.max(0, this.latestExpiry - rank);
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
