// A `BlobStore` that delays a result until the leases that it implies would survive a crash. The leases themselves are
// granted elsewhere: before a lookup by the caller, and during a write by the store.

import type {
  BlobSource,
  BlobStat,
  BlobStore,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import type { ReplicaStatOptions } from '../../base/replica-store.js';
import type { Leases } from './leases.js';

export class DurableLeaseStore extends ForwardingStore {
  /** `isLeasing` returns whether the caller has granted leases for a lookup with these options. */
  constructor(
    store: BlobStore,
    private readonly leases: Pick<Leases, 'untilDurable'>,
    private readonly isLeasing: (options: ReplicaStatOptions) => boolean,
  ) {
    super(store);
  }

  override stat(hashes: readonly BlobHash[], options?: ReplicaStatOptions): Promise<(BlobStat | undefined)[]> {
    const finding = super.stat(hashes, options);
    if (options === undefined || !this.isLeasing(options)) return finding;
    const found = (stats: (BlobStat | undefined)[]) => hashes.filter((_, index) => stats[index] !== undefined);
    return finding.then((stats) => this.#whenDurable(found(stats), stats));
  }

  override write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    return super.write(source, options).then((written) => this.#whenDurable([written.digest.hash], written));
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const hashes = blobs.map(({ digest }) => digest.hash);
    return super.writeMany(blobs, options).then((results) => this.#whenDurable(hashes, results));
  }

  #whenDurable<T>(hashes: readonly BlobHash[], result: T): Promise<T> | T {
    return this.leases.untilDurable(hashes)?.then(() => result) ?? result;
  }
}

/** The store below a replica, which grants leases to the nodes that rely on it. `leases` is undefined unless it is a cache. */
export function replicaBase(store: BlobStore, leases: Leases | undefined): BlobStore {
  return leases === undefined ? store : new DurableLeaseStore(store, leases, ({ reliedOn }) => reliedOn === true);
}
