// A `BlobStore` that protects the blobs that its callers rely on. It grants a lease on every `stat` with an intent,
// records every read as a use, and applies the open holds to collectable blobs that are found or written. The underlying
// store grants the leases of new blobs, because only it knows when they become visible.

import { type BlobHash, type Digest, hashKey } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import type { ByteRange } from '../../base/range.js';
import type {
  BlobHandle,
  BlobStat,
  BlobStore,
  NamedBlob,
  OpenOptions,
  StatOptions,
  WriteManyOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import { holdBlobs, type SharedHolds } from '../gc/holds.js';
import { DurableLeaseStore } from './durable-lease-store.js';
import type { Leases } from './leases.js';

export interface LeasingStoreDeps {
  readonly store: BlobStore;
  /** Undefined unless the store is a cache. */
  readonly leases: Leases | undefined;
  readonly holds: SharedHolds;
  /** Whether `store` is another server, which grants the leases. `leases` then records only the use of local copies. */
  readonly isRemote?: boolean | undefined;
}

/** A caller without an intent does not rely on the result. */
const isLeasing = ({ intent, protection }: StatOptions) => intent !== undefined && protection === undefined;

export class LeasingStore extends ForwardingStore {
  readonly #leases: Leases | undefined;
  readonly #holds: SharedHolds;
  readonly #isRemote: boolean;

  constructor({ store, leases, holds, isRemote = false }: LeasingStoreDeps) {
    super(leases === undefined || isRemote ? store : new DurableLeaseStore(store, leases, isLeasing));
    this.#leases = leases;
    this.#holds = holds;
    this.#isRemote = isRemote;
  }

  override stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    if (options?.intent === 'hold') holdBlobs(this.#holds, hashes);
    const leases = this.#leases;
    if (options?.intent === undefined) return super.stat(hashes, options);
    if (leases === undefined) return super.stat(hashes, options.protection ? withLease(options) : options);
    if (this.#isRemote) {
      return super.stat(hashes, options).then((stats) => {
        for (const [index, stat] of stats.entries())
          if (stat && options.protection !== 'none') leases.touch(hashes[index]!);
        return stats;
      });
    }
    if (options.protection !== undefined) return this.#statForLimitedCaller(leases, hashes, options);
    return super.stat(hashes, options);
  }

  /** Looks the blobs up without a lease. Leases them for a reader, if the readers' budget covers their sizes. */
  async #statForLimitedCaller(leases: Leases, hashes: readonly BlobHash[], options: StatOptions) {
    const isUse = options.protection !== 'none';
    const stats = await super.stat(hashes, { ...options, protection: isUse ? 'use' : 'none' });
    const found = hashes.flatMap((hash, index) => (stats[index] ? [{ hash, size: stats[index].size }] : []));
    if (found.length === 0) return stats;
    if (
      options.protection === 'reader' &&
      leases.chargeReaders([...new Map(found.map((blob) => [hashKey(blob.hash), blob])).values()])
    ) {
      const present = found.map(({ hash }) => hash);
      const confirmed = await super.stat(present, withLease(options));
      let next = 0;
      return stats.map((stat) => stat && confirmed[next++]);
    }
    return stats.map((stat): BlobStat | undefined => stat && { size: stat.size, isUnleased: true });
  }

  override open(hash: BlobHash, options?: OpenOptions): Promise<BlobHandle | undefined> {
    const leases = this.#leases;
    if (leases === undefined || options?.isBackground) return super.open(hash, options);
    return super.open(hash, options).then((handle) => {
      if (handle !== undefined) leases.touch(hash);
      return handle;
    });
  }

  override readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    const length = super.readNow(hash, target);
    if (length !== undefined) this.#leases?.touch(hash);
    return length;
  }

  override readRangeNow(digest: Digest, range: ByteRange, scratch: Uint8Array): Uint8Array | undefined {
    const bytes = super.readRangeNow(digest, range, scratch);
    if (bytes !== undefined) this.#leases?.touch(digest.hash);
    return bytes;
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    if (options?.collectable) {
      const hashes = blobs.map(({ digest }) => digest.hash);
      holdBlobs(this.#holds, hashes);
    }
    return super.writeMany(blobs, options);
  }
}

function withLease({ protection: _, ...options }: StatOptions): StatOptions {
  return options;
}
