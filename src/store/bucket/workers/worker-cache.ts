// The main thread's read cache as seen from a worker. The worker copies lent bytes from the cache file or from shared
// memory by itself.

import { bucketLimits } from '../../../base/limits/bucket.js';
import type { SharedCache } from '../read-cache/object-cache.js';
import {
  type CachedFile,
  type CacheFile,
  cachedFile,
  type Extent,
  type Lender,
  type Loan,
  type Piece,
  type Pin,
  type ReadCache,
} from '../read-cache/read-cache.js';
import type { BucketCalls } from './bucket-calls.js';

export interface WorkerCacheDeps extends Pick<SharedCache, 'prefetchedBytes'> {
  readonly bucket: Pick<BucketCalls, 'lend' | 'prefetch' | 'forget' | 'release'>;
  readonly file: CacheFile;
  readonly nextId: () => number;
}

/** A loan that the main thread has made before the read that needs it. */
interface EarlyLoan {
  readonly id: number;
  readonly extent: Extent;
  readonly pieces: readonly Piece[];
}

export class WorkerCache implements ReadCache, Lender {
  readonly file: CacheFile;
  #early: EarlyLoan | undefined;

  /** With an early loan, the caller must read from the cache immediately, which releases the loan. */
  constructor(
    private readonly deps: WorkerCacheDeps,
    early?: EarlyLoan,
  ) {
    this.file = deps.file;
    this.#early = early;
  }

  fileOf(name: string, objectBytes: number, recordEnd?: number): CachedFile {
    return cachedFile(this, name, objectBytes, recordEnd);
  }

  async lend(extent: Extent, recordEnd?: number): Promise<Loan> {
    const { bucket, nextId } = this.deps;
    const early = this.#takeEarlyLoan(extent);
    const id = early?.id ?? nextId();
    return { pieces: early?.pieces ?? (await bucket.lend(id, extent, recordEnd)), release: () => bucket.release(id) };
  }

  #takeEarlyLoan({ name, start, end }: Extent): EarlyLoan | undefined {
    const early = this.#early;
    if (early === undefined) return undefined;
    this.#early = undefined;
    if (early.extent.name === name && early.extent.start === start && early.extent.end === end) return early;
    this.deps.bucket.release(early.id);
    return undefined;
  }

  prefetch(extent: Extent): Pin[] {
    const { bucket, nextId } = this.deps;
    const id = nextId();
    return [{ settled: bucket.prefetch(id, extent).catch(() => {}), release: () => bucket.release(id) }];
  }

  get prefetchFreeBytes(): number {
    return bucketLimits.prefetchBytesMax - Atomics.load(this.deps.prefetchedBytes, 0);
  }

  forget(name: string): void {
    this.deps.bucket.forget(name);
  }
}
