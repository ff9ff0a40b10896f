// Measures a cache against its watermarks. Writes are admitted by what the disk holds. Eviction goes by what it will hold
// after the compactions that are due, so that it neither waits for them nor evicts in their place.

import type { EvictableStore } from './eviction-scan.js';

/** Fractions of the size limit. */
export const marks = {
  /** Writes stop here, because compaction needs the rest to copy records. */
  full: 0.99,
  /** A write starts eviction. Below, only a timer does, so that the nodes of a cluster seldom start together. */
  urgent: 0.975,
  /** Eviction runs above `high`, in batches that aim at `low`. */
  high: 0.965,
  low: 0.955,
  /** Blobs that no key needs are evicted above this, so that one node of a cluster frees them before another evicts. */
  unneeded: 0.945,
  /** The largest blob. */
  blob: 0.94,
  /** Compaction keeps the dead bytes few. */
  crowded: 0.85,
} as const;

/** A full disk shrinks a cache at most to this fraction of what it has held, since evictions may not help that disk. */
const shrunkFractionMin = 0.5;

export class CacheSpace {
  #store: EvictableStore | undefined;
  /** Cached, because they take a pass over the log's segments. */
  #deadBytes = 0;
  #reclaimableBytes = 0;
  #lastLiveBytes = 0;
  #peakBytes = 0;
  /** Less than the size limit if the disk has less space. */
  #targetBytes: number;
  /** Replaces a higher target while an upload waits for the disk. */
  #shrunkBytes = Number.POSITIVE_INFINITY;

  constructor(private readonly bytesMax: number) {
    this.#targetBytes = bytesMax;
  }

  /** Until this is called, the cache counts as empty. */
  start(store: EvictableStore): void {
    this.#store = store;
    this.measure();
  }

  measure(): void {
    this.#deadBytes = this.#store?.deadBytes() ?? 0;
    this.#reclaimableBytes = this.#store?.reclaimableBytes() ?? 0;
  }

  async measureDisk(): Promise<void> {
    const storedBefore = this.storedBytes;
    const headroomBytes = (await this.#store?.diskHeadroomBytes?.()) ?? Number.POSITIVE_INFINITY;
    // The disk may have been measured before an eviction that has ended by now.
    const storedBytes = Math.max(storedBefore, this.storedBytes);
    this.#peakBytes = Math.max(this.#peakBytes, storedBytes);
    this.#targetBytes = Math.min(
      this.bytesMax,
      Math.max(storedBytes + headroomBytes, shrunkFractionMin * this.#peakBytes),
    );
  }

  /** Puts the cache this far above its high mark while `evict` runs. Calls must not overlap. */
  async shrinkBy(bytes: number, evict: () => Promise<void>): Promise<void> {
    this.#shrunkBytes = Math.max(0, this.storedBytes - bytes) / marks.high;
    try {
      await evict();
    } finally {
      this.#shrunkBytes = Number.POSITIVE_INFINITY;
    }
  }

  get isBoundByDisk(): boolean {
    return this.#targetBytes < this.bytesMax;
  }

  get capacityBytes(): number {
    return Math.floor(marks.full * this.bytesMax);
  }

  get storedBytes(): number {
    const liveBytes = this.#store?.liveBytes ?? 0;
    // Deletions have turned live bytes into dead ones.
    if (liveBytes < this.#lastLiveBytes) this.measure();
    this.#lastLiveBytes = liveBytes;
    return liveBytes + this.#deadBytes;
  }

  get reclaimableBytes(): number {
    return this.#reclaimableBytes;
  }

  /** By how much the cache will exceed the mark, after compaction and with `addedBytes` more. */
  excessOver(mark: number, addedBytes: number): number {
    return (
      this.storedBytes - this.#reclaimableBytes + addedBytes - mark * Math.min(this.#targetBytes, this.#shrunkBytes)
    );
  }
}
