// Deletes the least recently used blobs of a cache. It surveys a run of blobs, evicts the oldest of them as
// space is needed, and then continues with the next run. So an eviction costs a few rows of the table at any size of the
// store, and using a blob costs no disk write. The blobs of removed cache keys precede all runs. One call runs at a time.

import { type BlobHash, type Digest, hashKey, hashLength, hashOfKey, toDigest, toHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { Random } from '../../base/random.js';
import type { PagedStore } from '../../base/store/blob-page.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { HashSet } from '../gc/hash-set.js';
import type { RetainingStore, SweepOptions } from '../gc/retaining-store.js';
import { CacheSurvey, type SurveyedBlob } from './cache-survey.js';
import type { EvictionCounts } from './eviction-counts.js';
import type { Leases } from './leases.js';
import type { UnneededBlobs } from './unneeded-blobs.js';

/** The lease clocks of two servers tick at different times, so their ranks for one use differ. */
const rankSkewSeconds = 1;
/** The oldest fraction of each run of listed blobs, which is evicted. */
const evictionRunFraction = 1 / 8;
/** A large blob is evicted as if it had been unused for longer, by this fraction. */
const evictionLargeAgingFraction = 0.5;

export interface EvictableStore extends PagedStore, Pick<BlobStore, 'stat'> {
  readonly liveBytes: number;
  /** Set if the store accepts writes above its size limit. */
  readonly hasSoftLimit?: true;
  deadBytes(): number;
  /** The dead bytes that `compact` would free while the cache is crowded. */
  reclaimableBytes(): number;
  /** By how much the store may grow before its disk is nearly full. Negative if it should shrink. */
  diskHeadroomBytes?(): Promise<number>;
  /** Deletes those of the blobs that are standalone and not leased. */
  evict(hashes: readonly BlobHash[]): Promise<boolean[]>;
  /** Never rejects. */
  compact(): Promise<void>;
}

export interface EvictionStores {
  readonly store: EvictableStore;
  readonly retaining: Pick<RetainingStore, 'sweep' | 'findEvictable' | 'passingValues' | 'untilValuePassed'>;
  /** Called before each round. Returns blobs to retain although they are unreachable. Fails if eviction is unsafe. */
  protectedBlobs(): Promise<Pick<HashSet, 'has'>>;
  /** Called before each round. Returns the blobs that quotas reserve. They count as referenced by names. */
  reservedBlobs(): Promise<Pick<HashSet, 'has'> | undefined>;
  /** Checks the suspected blobs of `UnneededBlobs` in the background. */
  readonly unneededFinder?: { start(): void; finish(): Promise<void> } | undefined;
  /** Calls `evict` with the candidates whose eviction can free space, and then frees the chunks of the deleted ones. */
  withChunks?<T extends Digest>(
    candidates: readonly T[],
    evict: (blobs: readonly T[]) => Promise<readonly BlobHash[]>,
  ): Promise<void>;
  /** The last resort for a write: frees about this much of the deleted files in their grace period. False if there are none. */
  freeSpared?(bytes: number): Promise<boolean>;
  /** Describes what fills the cache other than leased blobs, and the remedy; undefined if nothing is known. */
  obstacle?(): string | undefined;
}

export interface EvictionScanDeps extends EvictionStores {
  readonly leases: Leases;
  readonly random: Random;
  readonly counts: EvictionCounts;
  readonly unneeded: UnneededBlobs;
}

/** `exhausted`: no blob of the store can be evicted now. */
export type EvictionOutcome = 'reached' | 'unfinished' | 'exhausted';

export class EvictionScan {
  /** Whether the current run of a large store has so few candidates that finding them costs more than evicting them. */
  isSparse = false;
  #cursor: BlobHash;
  #protected: Pick<HashSet, 'has'> | undefined;
  #reserved: Pick<HashSet, 'has'> | undefined;
  /** The blobs of the current run that have not been tried. */
  #queue: SurveyedBlob[] = [];
  /** How many more of them to evict. The others are too recent, compared with those of the next run. */
  #allowance = 0;
  /** Blobs of a higher rank stay, here and on other servers. */
  #cutoff = 0;
  #isEvictingUnneeded = false;

  constructor(private readonly deps: EvictionScanDeps) {
    this.#cursor = toHash(deps.random.bytes(hashLength));
  }

  /** Whether the running scan must skip the blob, which may have been used or reserved since the scan chose it. */
  retains(hash: BlobHash): boolean {
    const { leases } = this.deps;
    return this.#isKeptForKey(hash) || leases.retains(hash, leases.now - this.#cutoff);
  }

  /** A quota may still reserve the blobs of a key that is gone. */
  #isKeptForKey(hash: BlobHash): boolean {
    return this.#isEvictingUnneeded ? !this.deps.unneeded.isConfirmed(hash) : this.#reserved?.has(hash) === true;
  }

  /** Must precede the other calls of a round. Fails if eviction is unsafe. */
  async begin(): Promise<void> {
    this.#protected = await this.deps.protectedBlobs();
    this.#reserved = await this.deps.reservedBlobs();
  }

  /** Surveys the next run, without moving on to it. */
  survey(countMax: number = gcLimits.evictionSampleBlobsCount): Promise<CacheSurvey> {
    const findEvictable = (blobs: readonly BlobHash[]) =>
      this.deps.retaining.findEvictable(
        blobs.filter((hash) => !this.#reserved?.has(hash)),
        'soon',
      );
    const passingValues = () => this.deps.retaining.passingValues();
    const deps = { ...this.deps, findEvictable, passingValues, spared: this.#protected };
    return CacheSurvey.take(deps, this.#cursor, countMax);
  }

  /** Evicts the blobs of removed cache keys. Calls `excessBytes` before each batch. */
  async evictUnneeded(excessBytes: () => number, includesLeased = false): Promise<void> {
    const { unneeded } = this.deps;
    const runCutoff = this.#cutoff;
    this.#isEvictingUnneeded = true;
    try {
      while (unneeded.hasAny(includesLeased)) {
        const batch = unneeded.next(excessBytes(), includesLeased);
        if (batch.length === 0) return;
        this.#cutoff = Math.min(...batch.map(({ cutoff }) => cutoff));
        await this.#delete(await this.#findPresent(batch));
        unneeded.forget(batch);
      }
    } finally {
      [this.#cutoff, this.#isEvictingUnneeded] = [runCutoff, false];
    }
  }

  /** Evicts from one run: the first that has an evictable blob. Calls `excessBytes` before and after each batch. */
  async evict(excessBytes: () => number): Promise<EvictionOutcome> {
    const { counts } = this.deps;
    const [start, evictedBefore] = [this.#cursor, counts.blobs];
    let [wrapsCount, hasSeenAll] = [0, false];
    for (;;) {
      await this.#evictFromRun(excessBytes);
      if (excessBytes() <= 0) return 'reached';
      if (counts.blobs > evictedBefore) return 'unfinished';
      if (hasSeenAll) return 'exhausted';
      const { evictable, next, hasWrapped } = await this.survey(gcLimits.evictionRunBlobsCount);
      this.#queue = evictable.filter((blob) => this.#isCandidate(blob));
      this.#allowance = Math.ceil(evictionRunFraction * evictable.length);
      this.isSparse = next !== undefined && this.#queue.length < gcLimits.evictionBatchCountMax;
      this.#cursor = next ?? start;
      this.#cutoff = 0;
      if (hasWrapped) wrapsCount++;
      hasSeenAll = next === undefined || wrapsCount > (Buffer.compare(next, start) >= 0 ? 0 : 1);
    }
  }

  /** A run may last for days, so this is checked again before the blob is deleted. */
  #isCandidate({ key, rank }: SurveyedBlob): boolean {
    const { leases } = this.deps;
    const hash = hashOfKey(key);
    if (this.#protected?.has(hash) || this.#isKeptForKey(hash)) return false;
    return !leases.retains(hash, leases.now - rank);
  }

  async #evictFromRun(excessBytes: () => number): Promise<void> {
    const { leases } = this.deps;
    let vetoed = await this.#evictQueued(excessBytes);
    // Other servers have seen more recent uses. Propose those blobs again if unused for a lease period, then regardless.
    for (const cutoff of [leases.now, leases.latestExpiry]) {
      if (vetoed.length === 0 || this.#allowance <= 0 || excessBytes() <= 0) return;
      [this.#queue, this.#cutoff] = [vetoed, Math.max(this.#cutoff, cutoff)];
      vetoed = await this.#evictQueued(excessBytes);
    }
  }

  /** Returns the blobs that it has tried in vain. */
  async #evictQueued(excessBytes: () => number): Promise<SurveyedBlob[]> {
    const { leases, unneeded } = this.deps;
    // The order changes with time.
    const queue = this.#queue.sort(evictionOrder(leases));
    const vetoed: SurveyedBlob[] = [];
    while (queue.length > 0 && this.#allowance > 0) {
      const wantedCount = countThatFrees(queue, excessBytes());
      if (wantedCount === 0) break;
      // Batches grow with the vetoes, so that a run of vetoed blobs takes few two-phase deletes.
      const count = Math.min(Math.max(wantedCount, vetoed.length >> 2), gcLimits.evictionBatchCountMax);
      // If a lease must be broken, it is that of a blob without a key.
      const breaksLease = leases.breaksLeases && queue.slice(0, count).some(({ expiry }) => expiry > leases.now);
      if (unneeded.hasAny(breaksLease)) {
        await this.evictUnneeded(excessBytes, breaksLease);
        continue;
      }
      for (const { rank } of queue.slice(0, Math.max(count, this.#allowance)))
        this.#cutoff = Math.max(this.#cutoff, rank);
      const batch = queue.splice(0, count).filter((blob) => this.#isCandidate(blob));
      const left = await this.#delete(await this.#findPresent(batch));
      this.#allowance -= batch.length - left.length;
      vetoed.push(...left);
    }
    return vetoed;
  }

  /** Another node may have evicted some. */
  async #findPresent(batch: readonly SurveyedBlob[]): Promise<SurveyedBlob[]> {
    const stats = await this.deps.store.stat(batch.map(({ key }) => hashOfKey(key)));
    return batch.filter((_, index) => stats[index] !== undefined);
  }

  /** Returns the blobs that stay. */
  async #delete(batch: readonly SurveyedBlob[]): Promise<SurveyedBlob[]> {
    const { store, retaining, leases, counts, unneeded, withChunks } = this.deps;
    if (batch.length === 0) return [];
    const left = new Map(batch.map((blob) => [blob.key, blob]));
    const isLeft = (hash: BlobHash) => {
      const blob = left.get(hashKey(hash));
      return blob !== undefined && this.#isCandidate(blob);
    };
    const sweep = async (blobs: readonly Digest[], options?: SweepOptions) => {
      const hashes = blobs.map(({ hash }) => hash).filter(isLeft);
      const deleted = hashes.length === 0 ? [] : await retaining.sweep(hashes, { ...options, evicts: true });
      for (const key of deleted.map(hashKey)) {
        const { size, rank, expiry } = left.get(key)!;
        const { now, latestExpiry } = leases;
        const isUnneeded = this.#isEvictingUnneeded;
        const isHarmless = isUnneeded && !unneeded.isReliedOn(hashOfKey(key));
        const kind = { isUnneeded, isHarmless, isLeased: expiry > now, isRecent: rank > now };
        counts.add(size, Math.max(0, latestExpiry - rank), kind);
        left.delete(key);
      }
      return deleted;
    };
    const cause = { unusedSeconds: leases.now - this.#cutoff - rankSkewSeconds };
    const evict = async (blobs: readonly Digest[]) => {
      const standalone = await sweep(blobs, { remove: (some) => store.evict(some), cause });
      // Only holds protect a collectable blob, so it stays while a node cannot vote.
      const collectable = await sweep(blobs).catch((error: unknown) =>
        errorCode(error) === 'unavailable' ? [] : Promise.reject(error),
      );
      return [...standalone, ...collectable];
    };
    const digests = batch.map(({ key, size }) => toDigest(hashOfKey(key), size));
    await (withChunks?.(digests, evict) ?? evict(digests));
    return [...left.values()];
  }
}

/**
 * Least recently used first, but a large blob ages faster, because its space could hold many hits. That never puts a blob
 * that was used within the lease period before one that was not.
 */
function evictionOrder({ now, latestExpiry }: Leases) {
  const ageOf = ({ size, rank }: SurveyedBlob) =>
    (latestExpiry - rank) * (size > gcLimits.evictionLargeBlobBytes ? 1 + evictionLargeAgingFraction : 1);
  return (a: SurveyedBlob, b: SurveyedBlob) => Number(a.rank > now) - Number(b.rank > now) || ageOf(b) - ageOf(a);
}

/** The number of leading blobs whose sizes reach `bytes`, or of all blobs. */
function countThatFrees(blobs: readonly SurveyedBlob[], bytes: number): number {
  let count = 0;
  for (let left = bytes; left > 0 && count < blobs.length; count++) left -= blobs[count]!.size;
  return count;
}
