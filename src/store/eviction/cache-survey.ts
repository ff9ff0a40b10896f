// What fills a cache, by LRU rank and lease expiry. A survey covers a run of pages. That is every blob of a
// small cache. In a large one it is a random sample, which is scaled to the size of the store.

import { yieldTurn } from '../../base/async/interruptible.js';
import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import { type PagedStore, readPage } from '../../base/store/blob-page.js';
import type { HashSet } from '../gc/hash-set.js';
import type { Leases } from './leases.js';

export interface CacheSurveyDeps {
  readonly store: PagedStore & { readonly liveBytes: number };
  readonly leases: Pick<Leases, 'rankOf' | 'expiryOf'>;
  /** Returns those of the blobs that nothing but a lease protects. */
  findEvictable(blobs: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Their writes have leased them, but will withdraw those leases. */
  passingValues?(): readonly BlobHash[];
  /** Blobs that stay although `findEvictable` returns them. */
  readonly unclassified?: Pick<HashSet, 'has'> | undefined;
}

export interface SurveyedBlob {
  /** The `hashKey`, which takes a fifth of the memory of a hash. */
  readonly key: string;
  readonly size: number;
  readonly rank: number;
  readonly expiry: number;
}

export class CacheSurvey {
  /** The blobs that nothing but a lease protects. */
  readonly evictable: SurveyedBlob[] = [];
  /** The position after which the next survey continues. Undefined if this one covers every blob. */
  next: BlobHash | undefined;
  /** Whether the run passes the last page, and continues at the first. */
  hasWrapped = false;
  /** Whether some of the evictable blobs are still on their way to their keys. */
  hasPassingValues = false;
  /** Sums of the sizes that clients read. */
  readonly #sizes = { all: 0, referenced: 0, unclassified: 0 };

  private constructor(private readonly liveBytes: number) {}

  /** Surveys about `countMax` blobs after `start`. */
  static async take(deps: CacheSurveyDeps, start: BlobHash, countMax: number): Promise<CacheSurvey> {
    const survey = new CacheSurvey(deps.store.liveBytes);
    survey.next = start;
    for (let left = countMax; left > 0; ) {
      const limit = Math.min(left, gcLimits.gcBatchCountMax);
      const until = survey.hasWrapped ? start : undefined;
      const { blobs, next } = await readPage(deps.store, { after: survey.next, until, limit });
      await survey.#add(deps, blobs);
      // A page from memory has waited for nothing.
      if (blobs.length >= gcLimits.gcBatchCountMax) await yieldTurn();
      left -= blobs.length;
      survey.next = next;
      if (survey.next !== undefined) continue;
      if (survey.hasWrapped) break;
      survey.hasWrapped = true;
    }
    return survey;
  }

  async #add(deps: CacheSurveyDeps, page: readonly Digest[]): Promise<void> {
    const { leases, findEvictable, unclassified } = deps;
    const evictable = new Set((await findEvictable(page.map(({ hash }) => hash))).map(hashKey));
    const passing = new Set(deps.passingValues?.().map(hashKey));
    for (const { hash, size } of page) {
      const key = hashKey(hash);
      if (passing.has(key)) this.hasPassingValues = true;
      this.#sizes.all += size;
      if (!evictable.has(key)) this.#sizes.referenced += size;
      else if (unclassified?.has(hash)) this.#sizes.unclassified += size;
      else
        this.evictable.push({
          key,
          size,
          rank: leases.rankOf(hash),
          expiry: passing.has(key) ? 0 : leases.expiryOf(hash),
        });
    }
  }

  /** The stored bytes that surveyed blobs of this size stand for. */
  #scaled(size: number): number {
    return size === 0 ? 0 : size * (this.liveBytes / this.#sizes.all);
  }

  /** The stored size of the blobs that are never evicted, because a name references them. */
  get referencedBytes(): number {
    return this.#scaled(this.#sizes.referenced);
  }

  /** The stored size of the other blobs that stay, because they may be git-lfs objects of 0.2.0. */
  get unclassifiedBytes(): number {
    return this.#scaled(this.#sizes.unclassified);
  }

  /** The stored size of the evictable blobs that are still leased at this time. */
  leasedBytes(now: number): number {
    return this.#scaled(this.evictable.reduce((sum, { size, expiry }) => (expiry > now ? sum + size : sum), 0));
  }

  /** The time at which the leases of `bytes` have expired, or all leases if they cover less. */
  expiryThatFrees(bytes: number): number {
    let [freed, latest] = [0, 0];
    for (const { size, expiry } of [...this.evictable].sort((a, b) => a.expiry - b.expiry)) {
      [freed, latest] = [freed + size, expiry];
      if (this.#scaled(freed) >= bytes) break;
    }
    return latest;
  }
}
