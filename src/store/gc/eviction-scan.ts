// Deletes the least recently used blobs of a cache. It estimates a cutoff rank from a survey, and then scans the blobs in
// hash order from where the last scan stopped. So using a blob costs no disk write, and no memory per blob. Within a
// page it deletes the oldest blobs first, and no more than are needed. One call runs at a time.

import type { BlobStore } from '../../base/blob-store.js';
import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { CacheSurvey } from './cache-survey.js';
import type { EvictionCounts } from './eviction-counts.js';
import type { HashSet } from './hash-set.js';
import type { Leases } from './leases.js';
import type { RetainingStore } from './retaining-store.js';

/** Each pass aims at this multiple of the bytes that are still too many. The last evicts whatever it may. */
const cutoffBoosts = [1, 2, 4, 8, Number.POSITIVE_INFINITY];

export interface EvictableStore extends Pick<BlobStore, 'list'> {
  readonly liveBytes: number;
  /** Set if the store accepts writes above its size limit. */
  readonly hasSoftLimit?: true;
  deadBytes(): number;
  /** Deletes those of the blobs that are standalone and not leased. */
  evict(hashes: readonly BlobHash[]): Promise<boolean[]>;
  compact(): Promise<void>;
}

export interface EvictionStores {
  readonly store: EvictableStore;
  readonly retaining: Pick<RetainingStore, 'sweep' | 'findEvictable'>;
  /** Called before each round. Returns blobs to retain although they are unreachable. Fails if eviction is unsafe. */
  protectedBlobs(): Promise<Pick<HashSet, 'has'>>;
  /** Called before each round. Returns the blobs that quotas reserve. They count as referenced by names. */
  reservedBlobs(): Promise<Pick<HashSet, 'has'> | undefined>;
  /** Evicts and returns the unleased collectable blobs that only evictable data references. These predate the cache mode. */
  evictCollectable?(collectableBlobs: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Calls `evict`, and then frees the chunks of the candidates that it deleted. Returns whether any had chunks. */
  withChunks?(candidates: readonly Digest[], evict: () => Promise<readonly BlobHash[]>): Promise<boolean>;
  /** Describes what fills the cache other than leased blobs, and the remedy; undefined if nothing is known. */
  obstacle?(): string | undefined;
}

export interface EvictionScanDeps extends EvictionStores {
  readonly leases: Leases;
  readonly random: Random;
  readonly counts: EvictionCounts;
}

export interface EvictionGoal {
  /** The bytes that are still too many. */
  excessBytes(): number;
  /** Blobs of a higher rank stay. */
  readonly rankMax: number;
}

interface Candidate extends Digest {
  readonly rank: number;
  readonly isLeased: boolean;
}

export class EvictionScan {
  #cursor: BlobHash | undefined;
  #protected: Pick<HashSet, 'has'> | undefined;
  #reserved: Pick<HashSet, 'has'> | undefined;
  #cutoff = 0;

  constructor(private readonly deps: EvictionScanDeps) {}

  /** Whether the running scan must skip the blob, which may have been used since the scan chose it. */
  retains(hash: BlobHash): boolean {
    const { leases } = this.deps;
    return leases.retains(hash, leases.now - this.#cutoff);
  }

  /** Must precede the other calls of a round. Fails if eviction is unsafe. */
  async begin(): Promise<void> {
    this.#protected = await this.deps.protectedBlobs();
    this.#reserved = await this.deps.reservedBlobs();
  }

  survey(): Promise<CacheSurvey> {
    const findEvictable = (blobs: readonly BlobHash[]) => this.#findUnreferenced(blobs);
    return CacheSurvey.take({ ...this.deps, findEvictable, unclassified: this.#protected });
  }

  #findEvictable(blobs: readonly BlobHash[]): Promise<readonly BlobHash[]> {
    return this.#findUnreferenced(blobs.filter((hash) => !this.#protected?.has(hash)));
  }

  #findUnreferenced(blobs: readonly BlobHash[]): Promise<readonly BlobHash[]> {
    return this.deps.retaining.findEvictable(blobs.filter((hash) => !this.#reserved?.has(hash)));
  }

  /** Evicts until the goal is reached, or nothing is left that it allows. */
  async evict(goal: EvictionGoal): Promise<void> {
    const { leases } = this.deps;
    // An estimate often falls short, because old blobs are compressed, share chunks, or are in use on other servers.
    for (const boost of cutoffBoosts) {
      if (goal.excessBytes() <= 0) return;
      const expiryMax = leases.breaksLeases ? Number.POSITIVE_INFINITY : leases.now;
      const estimate = (await this.survey()).rankThatFrees(boost * goal.excessBytes(), expiryMax);
      this.#cutoff = Math.min(goal.rankMax, estimate ?? goal.rankMax);
      await this.#pass(goal);
      if (this.#cutoff === goal.rankMax) return;
    }
  }

  /** Evicts blobs up to the cutoff. Stops at the goal, or after one pass over the store. */
  async #pass(goal: EvictionGoal): Promise<void> {
    let start = this.#cursor;
    let hasWrapped = start === undefined;
    let hasFreedChunks = false;
    for (;;) {
      const page = await this.deps.store.list({
        after: this.#cursor,
        limit: limits.gcBatchCountMax,
        withoutChunks: true,
      });
      if (await this.#evictFrom(page, goal)) hasFreedChunks = true;
      this.#cursor = page.length < limits.gcBatchCountMax ? undefined : page.at(-1)!.hash;
      const isFullPass = hasWrapped && (this.#cursor === undefined || isAtOrAfter(this.#cursor, start));
      if (goal.excessBytes() <= 0 || (isFullPass && !hasFreedChunks)) return;
      // Standalone blobs that were chunks of the evicted ones can be evicted now, so make another pass.
      if (isFullPass) [start, hasWrapped, hasFreedChunks] = [this.#cursor, false, false];
      if (this.#cursor === undefined) hasWrapped = true;
    }
  }

  /** Returns whether any evicted blob had chunks. */
  async #evictFrom(page: readonly Digest[], { excessBytes }: EvictionGoal): Promise<boolean> {
    const { leases, counts } = this.deps;
    const old = page.map(({ hash }) => hash).filter((hash) => !this.retains(hash));
    const evictable = new Set((await this.#findEvictable(old)).map(hashKey));
    const candidates: Candidate[] = page
      .filter(({ hash }) => evictable.has(hashKey(hash)))
      .map((digest) => ({ ...digest, rank: leases.rankOf(digest.hash), isLeased: leases.isActive(digest.hash) }))
      .sort((a, b) => a.rank - b.rank);
    let hasFreedChunks = false;
    // Batches grow while they free nothing, so that a page of vetoed blobs takes few two-phase deletes.
    for (let countMin = 1; candidates.length > 0 && excessBytes() > 0; ) {
      const batch = candidates.splice(0, Math.max(countMin, countThatFrees(candidates, excessBytes())));
      const { gone, hadChunks } = await this.#delete(batch, page.length);
      for (const { hash, size, rank, isLeased } of batch) {
        if (!gone.has(hashKey(hash))) continue;
        counts.add(size, Math.max(0, leases.latestExpiry - rank), {
          isLeased,
          isRecent: isLeased || rank > leases.now,
        });
      }
      hasFreedChunks ||= hadChunks;
      countMin = gone.size === 0 ? countMin + Math.ceil(countMin / 4) : 1;
    }
    return hasFreedChunks;
  }

  async #delete(batch: readonly Digest[], pageCount: number): Promise<{ gone: Set<string>; hadChunks: boolean }> {
    const { store, retaining, leases, evictCollectable, withChunks } = this.deps;
    const hashes = batch.map(({ hash }) => hash);
    const cause = { unusedSeconds: leases.now - this.#cutoff };
    const gone = new Set<string>();
    const evict = async () => {
      const deleted = await retaining.sweep(hashes, { remove: (some) => store.evict(some), cause, evicts: true });
      for (const hash of deleted) gone.add(hashKey(hash));
      return deleted;
    };
    const hadChunks = withChunks === undefined ? await evict().then(() => false) : await withChunks(batch, evict);
    if (evictCollectable !== undefined && gone.size < batch.length) {
      const isOld = new Set(hashes.map(hashKey));
      const listing = { after: this.#cursor, limit: pageCount, collectableOnly: true, withoutChunks: true } as const;
      const collectable = (await store.list(listing)).map(({ hash }) => hash);
      const old = collectable.filter((hash) => isOld.has(hashKey(hash)));
      for (const hash of await evictCollectable(old)) gone.add(hashKey(hash));
    }
    return { gone, hadChunks };
  }
}

/** The number of leading blobs whose sizes reach `bytes`, or of all blobs. */
function countThatFrees(blobs: readonly Digest[], bytes: number): number {
  let count = 0;
  for (let left = bytes; left > 0 && count < blobs.length; count++) left -= blobs[count]!.size;
  return count;
}

function isAtOrAfter(cursor: BlobHash, start: BlobHash | undefined): boolean {
  return start !== undefined && Buffer.compare(cursor, start) >= 0;
}
