// What fills a cache, by LRU rank and lease expiry. A survey covers a run of pages. That is every blob of a
// small cache. In a large one it is a random sample, which is scaled to the size of the store. A sample
// misjudges a store in which a few blobs have most of the bytes, so a survey can be extended until it is representative.

import { yieldTurn } from '../../base/async/interruptible.js';
import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import { gcLimits } from '../../base/limits/gc.js';
import { type PagedStore, readPage } from '../../base/store/blob-page.js';
import type { HashSet } from '../gc/hash-set.js';
import type { Leases } from './leases.js';

/** A sample is representative if it has this fraction of the bytes that are to be expected, and no blob has more than the other. */
const expectedBytesFractionMin = 0.9;
const largestBlobFractionMax = 1 / 16;

export interface CacheSurveyDeps {
  readonly store: PagedStore & { readonly liveBytes: number };
  readonly leases: Pick<Leases, 'rankOf' | 'expiryOf' | 'now'>;
  /** Returns those of the blobs that nothing but a lease protects. */
  findEvictable(blobs: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Their writes have leased them, but will withdraw those leases. */
  passingValues?(): readonly BlobHash[];
  /** Blobs that stay although `findEvictable` returns them. */
  readonly spared?: Pick<HashSet, 'has'> | undefined;
}

export interface SurveyedBlob {
  /** The `hashKey`, which takes a fifth of the memory of a hash. */
  readonly key: string;
  readonly size: number;
  readonly rank: number;
  readonly expiry: number;
}

export class CacheSurvey {
  /** The blobs that nothing but a lease protects, without those of an extension. */
  readonly evictable: SurveyedBlob[] = [];
  /** The position after which the next survey continues. Undefined if this one covers every blob. */
  next: BlobHash | undefined;
  /** Whether the run passes the last page, and continues at the first. */
  hasWrapped = false;
  /** Whether some of the evictable blobs are still on their way to their keys. */
  hasPassingValues = false;
  /** Sums of the sizes that clients read. */
  readonly #sizes = { all: 0, referenced: 0 };
  #largestSize = 0;
  /** The sizes of the evictable blobs by the expiry of their leases, which is 0 if that has passed. */
  readonly #sizeByExpiry = new Map<number, number>();
  #isComplete = false;
  readonly #liveBytes: number;

  private constructor(
    private readonly deps: CacheSurveyDeps,
    private readonly start: BlobHash,
  ) {
    this.#liveBytes = deps.store.liveBytes;
    this.next = start;
  }

  /** Surveys about `countMax` blobs after `start`. */
  static async take(deps: CacheSurveyDeps, start: BlobHash, countMax: number): Promise<CacheSurvey> {
    const survey = new CacheSurvey(deps, start);
    for (let left = countMax; left > 0 && !survey.#isComplete;)
      left -= await survey.#readPage(Math.min(left, gcLimits.gcBatchCountMax), survey.evictable);
    return survey;
  }

  /** Surveys further pages until the survey is representative, or `isEnough`. Its memory does not grow with them. */
  async extend(isEnough: () => boolean): Promise<this> {
    while (!this.#isRepresentative && !isEnough()) await this.#readPage(gcLimits.gcBatchCountMax);
    return this;
  }

  get #isRepresentative(): boolean {
    if (this.#isComplete) return true;
    const fractionAt = (position?: BlobHash) =>
      position === undefined ? 1 : Buffer.from(position).readUInt32BE() / 2 ** 32;
    const covered = fractionAt(this.next) - fractionAt(this.start) + (this.hasWrapped && this.next ? 1 : 0);
    const { all } = this.#sizes;
    return (
      all >= expectedBytesFractionMin * covered * this.#liveBytes && this.#largestSize <= largestBlobFractionMax * all
    );
  }

  /** Returns the number of blobs in the page, and appends the evictable ones to `found`. */
  async #readPage(limit: number, found?: SurveyedBlob[]): Promise<number> {
    const until = this.hasWrapped ? this.start : undefined;
    const { blobs, next } = await readPage(this.deps.store, { after: this.next, until, limit });
    await this.#add(blobs, found);
    // A page from memory has waited for nothing.
    if (blobs.length >= gcLimits.gcBatchCountMax) await yieldTurn();
    this.next = next;
    if (next === undefined) [this.#isComplete, this.hasWrapped] = [this.hasWrapped, true];
    return blobs.length;
  }

  async #add(page: readonly Digest[], found: SurveyedBlob[] | undefined): Promise<void> {
    const { leases, findEvictable, spared, passingValues } = this.deps;
    const evictable = new Set((await findEvictable(page.map(({ hash }) => hash))).map(hashKey));
    const passing = new Set(passingValues?.().map(hashKey));
    for (const { hash, size } of page) {
      const key = hashKey(hash);
      if (passing.has(key)) this.hasPassingValues = true;
      this.#sizes.all += size;
      this.#largestSize = Math.max(this.#largestSize, size);
      if (!evictable.has(key) || spared?.has(hash)) this.#sizes.referenced += size;
      else {
        const expiry = passing.has(key) ? 0 : leases.expiryOf(hash);
        const until = expiry > leases.now ? expiry : 0;
        this.#sizeByExpiry.set(until, (this.#sizeByExpiry.get(until) ?? 0) + size);
        found?.push({ key, size, rank: leases.rankOf(hash), expiry });
      }
    }
  }

  /** The stored bytes that surveyed blobs of this size stand for. */
  #scaled(size: number): number {
    return size === 0 ? 0 : size * (this.#liveBytes / this.#sizes.all);
  }

  /** The stored size of the blobs that are never evicted, because a name references them. */
  get referencedBytes(): number {
    return this.#scaled(this.#sizes.referenced);
  }

  /** The stored size of the evictable blobs that are still leased at this time. */
  leasedBytes(now: number): number {
    return this.#scaled([...this.#sizeByExpiry].reduce((sum, [expiry, size]) => (expiry > now ? sum + size : sum), 0));
  }

  /** The time at which the leases of `bytes` have expired, or all leases if they cover less. */
  expiryThatFrees(bytes: number): number {
    let [freed, latest] = [0, 0];
    for (const [expiry, size] of [...this.#sizeByExpiry].sort(([a], [b]) => a - b)) {
      [freed, latest] = [freed + size, expiry];
      if (this.#scaled(freed) >= bytes) break;
    }
    return latest;
  }
}
