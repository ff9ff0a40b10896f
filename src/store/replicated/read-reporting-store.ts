// A `BlobStore` for a replicated cache. It reports reads to the blob's replicas, so that their LRU eviction sees reads
// that were served elsewhere. Reports are delayed and batched, which is safe because a read promises the client
// nothing.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
import type { BlobHandle, BlobStore, OpenOptions } from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';

/** How often the nodes of a cache report reads to each other for LRU eviction, and blobs per report. */
const readReportMilliseconds = 10_000;
const readReportCountMax = 16_384;

export class ReadReportingStore extends ForwardingStore {
  /** By `hashKey`. */
  #used = new Map<string, BlobHash>();
  #cancel: (() => void) | undefined;

  constructor(
    store: BlobStore,
    private readonly clock: Pick<Clock, 'after'>,
  ) {
    super(store);
  }

  override open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    if (!options?.isBackground) this.#record(hash);
    return super.open(hash, options);
  }

  override readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.#record(hash);
    return super.readNow(hash, target);
  }

  override readRangeNow(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined {
    this.#record(digest.hash);
    return super.readRangeNow(digest, range, scratch);
  }

  #record(hash: BlobHash): void {
    // A blob that is dropped from a full batch will probably be read again.
    if (this.#used.size < readReportCountMax) this.#used.set(hashKey(hash), hash);
    this.#cancel ??= this.clock.after(readReportMilliseconds, () => this.#flush());
  }

  #flush(): void {
    const used = [...this.#used.values()];
    this.#used = new Map();
    this.#cancel = undefined;
    // A replica that misses the report evicts by its own data.
    super.stat(used, { intent: 'keep', protection: 'use' }).catch(() => {});
  }

  override close(): Promise<void> {
    this.#cancel?.();
    return super.close();
  }
}
