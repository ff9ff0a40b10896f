// What fills a cache, by LRU rank and lease expiry. The survey of a small cache covers every blob. That of a large one is
// a random sample, scaled to the size of the store.

import type { BlobStore } from '../../base/blob-store.js';
import { type BlobHash, type Digest, hashKey, toHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import type { HashSet } from './hash-set.js';
import type { Leases } from './leases.js';

export interface CacheSurveyDeps {
  readonly store: Pick<BlobStore, 'list'> & { readonly liveBytes: number };
  readonly leases: Pick<Leases, 'rankOf' | 'expiryOf'>;
  readonly random: Random;
  /** Returns those of the blobs that nothing but a lease protects. */
  findEvictable(blobs: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Blobs that stay although `findEvictable` returns them. */
  readonly unclassified?: Pick<HashSet, 'has'> | undefined;
}

interface Entry {
  /** The stored bytes that this blob stands for. */
  readonly bytes: number;
  readonly rank: number;
  readonly expiry: number;
}

export class CacheSurvey {
  private constructor(
    /** The evictable blobs. */
    private readonly entries: readonly Entry[],
    /** The stored size of the blobs that are never evicted, because a name references them. */
    readonly referencedBytes: number,
    /** The stored size of the other blobs that stay, because they may be git-lfs objects of 0.2.0. */
    readonly unclassifiedBytes: number,
  ) {}

  static async take({ store, leases, random, findEvictable, unclassified }: CacheSurveyDeps): Promise<CacheSurvey> {
    const { liveBytes } = store;
    const blobs = await sampleOf(store, random);
    const evictable = new Set((await findEvictable(blobs.map(({ hash }) => hash))).map(hashKey));
    const scale = liveBytes / blobs.reduce((sum, { size }) => sum + size, 0);
    const entries: Entry[] = [];
    let [referencedBytes, unclassifiedBytes] = [0, 0];
    for (const { hash, size } of blobs) {
      if (!evictable.has(hashKey(hash))) referencedBytes += scale * size;
      else if (unclassified?.has(hash)) unclassifiedBytes += scale * size;
      else entries.push({ bytes: scale * size, rank: leases.rankOf(hash), expiry: leases.expiryOf(hash) });
    }
    return new CacheSurvey(entries, referencedBytes, unclassifiedBytes);
  }

  /** The rank of the most recently used evictable blob. */
  get rankMax(): number {
    return Math.max(0, ...this.entries.map(({ rank }) => rank));
  }

  /** The stored size of the evictable blobs that are still leased at this time. */
  leasedBytes(now: number): number {
    return this.entries.reduce((sum, { bytes, expiry }) => (expiry > now ? sum + bytes : sum), 0);
  }

  /** The rank up to which eviction frees `bytes`, if it skips leases that end after `expiry`. Undefined if none does. */
  rankThatFrees(bytes: number, expiry: number): number | undefined {
    const unleased = this.entries.filter((entry) => entry.expiry <= expiry);
    return thresholdOf(unleased, 'rank', bytes);
  }

  /** The time at which the leases of `bytes` have expired, or all leases if they cover less. */
  expiryThatFrees(bytes: number): number {
    return thresholdOf(this.entries, 'expiry', bytes) ?? Math.max(0, ...this.entries.map(({ expiry }) => expiry));
  }
}

function thresholdOf(entries: readonly Entry[], order: 'rank' | 'expiry', bytes: number): number | undefined {
  let left = bytes;
  for (const entry of [...entries].sort((a, b) => a[order] - b[order])) {
    left -= entry.bytes;
    if (left <= 0) return entry[order];
  }
  return undefined;
}

async function sampleOf(store: CacheSurveyDeps['store'], random: Random): Promise<Digest[]> {
  const { evictionSamplesCount, evictionSampleBlobsCount } = limits;
  const limit = evictionSamplesCount * evictionSampleBlobsCount;
  const first = await store.list({ limit, withoutChunks: true });
  if (first.length < limit) return first;
  const sample = new Map<string, Digest>();
  for (let i = 0; i < evictionSamplesCount; i++) {
    const after = toHash(random.bytes(32));
    const run = await store.list({ after, limit: evictionSampleBlobsCount, withoutChunks: true });
    for (const digest of run) sample.set(hashKey(digest.hash), digest);
  }
  return [...sample.values()];
}
