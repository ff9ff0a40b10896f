// The blobs that a cache evicts first, because the cache keys that needed them are gone. A blob is suspected when a key
// that needed it is removed, and is confirmed by a check that finds no other such key. A blob that never had a key is
// never listed. The list is only a hint: the evictor still skips a blob that a name references, or that was used since.
//
// Main thread only. The list is in memory, so after a restart its blobs are evicted in LRU order.

import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { SurveyedBlob } from './cache-survey.js';
import type { Leases } from './leases.js';

/** Blobs whose ranks differ by at most this much share a batch, and therefore a cutoff. */
const batchRankSecondsMax = 5;

export interface UnneededBlob extends SurveyedBlob {
  /** Until this lease time a build may rely on the blob. */
  readonly reliedOnUntil: number;
  /** A higher rank, on any server, shows a use that this server did not know of at the removal. */
  readonly cutoff: number;
}

/** By `hashKey`. The confirmed blobs are in the order of their checks, and then of their ranks. */
type Blobs = Map<string, UnneededBlob>;

export class UnneededBlobs {
  #suspected: Blobs = new Map();
  #suspectedBytes = 0;
  #checking: Blobs = new Map();
  /** The confirmed blobs: those that can be evicted now, and those that wait for their leases. */
  readonly #free: Blobs = new Map();
  readonly #leased: Blobs = new Map();
  #firstExpiry = Number.POSITIVE_INFINITY;

  constructor(private readonly leases: Leases) {}

  /** The size of the blobs that were suspected since the last check began. Undefined if there are none. */
  get suspectedBytes(): number | undefined {
    return this.#suspected.size === 0 ? undefined : this.#suspectedBytes;
  }

  /** Whether a key that is written now may need a blob that no later check covers. */
  get needsNewKeys(): boolean {
    return this.#checking.size + this.#free.size + this.#leased.size > 0;
  }

  /** Lists the blobs of a removed key, whose value is `value`. */
  suspect(blobs: readonly Digest[], value: BlobHash): void {
    const { leases } = this;
    for (const { hash, size } of blobs) {
      const [key, expiry, rank] = [hashKey(hash), leases.expiryOf(hash), leases.rankOf(hash)];
      // The uploader of an output has its own copy, so it does not rely on its lease.
      const own = leases.breaksLeases && leases.isLeasedOnlyByUpload(hash, value) ? 0 : expiry;
      const reliedOnUntil = Math.max(own, ...this.#lists().map((list) => list.get(key)?.reliedOnUntil ?? 0));
      const cutoff = Math.max(rank + batchRankSecondsMax, leases.now);
      this.keep(hash);
      this.#suspected.set(key, { key, size, rank, expiry, reliedOnUntil, cutoff });
      this.#suspectedBytes += size;
    }
    const lists = this.#lists();
    if (lists.reduce((sum, { size }) => sum + size, 0) > gcLimits.unneededBlobsCountMax) lists.forEach(dropSmallerHalf);
  }

  /** Takes a blob off the list, because a key needs it. */
  keep(hash: BlobHash): void {
    const key = hashKey(hash);
    for (const blobs of this.#lists()) blobs.delete(key);
  }

  #lists(): Blobs[] {
    return [this.#suspected, this.#checking, this.#free, this.#leased];
  }

  /** Confirms the blobs that are suspected now, except those that `keepNeeded` keeps. Calls must not overlap. */
  async check(keepNeeded: () => Promise<void>): Promise<void> {
    const checkedBytes = this.#suspectedBytes;
    [this.#checking, this.#suspected, this.#suspectedBytes] = [this.#suspected, new Map(), 0];
    try {
      await keepNeeded();
      for (const blob of [...this.#checking.values()].sort((a, b) => a.rank - b.rank)) this.#confirm(blob);
    } catch (error) {
      for (const blob of this.#checking.values()) this.#suspected.set(blob.key, blob);
      this.#suspectedBytes += checkedBytes;
      throw error;
    } finally {
      this.#checking.clear();
    }
  }

  #confirm(blob: UnneededBlob): void {
    const isFree = blob.reliedOnUntil <= this.leases.now;
    (isFree ? this.#free : this.#leased).set(blob.key, blob);
    if (!isFree) this.#firstExpiry = Math.min(this.#firstExpiry, blob.reliedOnUntil);
  }

  isConfirmed(hash: BlobHash): boolean {
    const key = hashKey(hash);
    return this.#free.has(key) || this.#leased.has(key);
  }

  isReliedOn(hash: BlobHash): boolean {
    return this.#leased.has(hashKey(hash));
  }

  /** Whether `next` would return a blob. */
  hasAny(includesLeased: boolean): boolean {
    return this.next(1, includesLeased).length > 0;
  }

  /**
   * The next batch of confirmed blobs, up to the one that reaches `bytes`. No blob has a rank above the cutoff of another. They stay
   * listed until `forget`.
   */
  next(bytes: number, includesLeased: boolean): UnneededBlob[] {
    this.#freeExpired();
    const batch: UnneededBlob[] = [];
    let [leftBytes, rank, cutoff] = [bytes, Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY];
    for (const blob of (this.#free.size === 0 && includesLeased ? this.#leased : this.#free).values()) {
      [rank, cutoff] = [Math.max(rank, blob.rank), Math.min(cutoff, blob.cutoff)];
      if (rank > cutoff || leftBytes <= 0 || batch.length === gcLimits.evictionBatchCountMax) break;
      batch.push(blob);
      leftBytes -= blob.size;
    }
    return batch;
  }

  #freeExpired(): void {
    if (this.leases.now < this.#firstExpiry) return;
    this.#firstExpiry = Number.POSITIVE_INFINITY;
    for (const blob of this.#leased.values()) {
      if (blob.reliedOnUntil <= this.leases.now) this.#leased.delete(blob.key);
      this.#confirm(blob);
    }
  }

  forget(batch: readonly SurveyedBlob[]): void {
    for (const { key } of batch) if (!this.#free.delete(key)) this.#leased.delete(key);
  }
}

function dropSmallerHalf(blobs: Blobs): void {
  const bySize = [...blobs.values()].sort((a, b) => a.size - b.size);
  for (const { key } of bySize.slice(0, bySize.length >> 1)) blobs.delete(key);
}
