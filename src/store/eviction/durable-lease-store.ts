// A `BlobStore` that grants the leases that its results imply, and delays a result until they would survive a crash.
// During a write, the underlying store leases the blob. This one then makes that lease final, or withdraws it for a value.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type {
  BlobSource,
  BlobStat,
  BlobStore,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import type { ReplicaStatOptions } from '../../base/store/replica-store.js';
import type { Leases } from './leases.js';

export class DurableLeaseStore extends ForwardingStore {
  /** `isLeasing` returns whether a lookup with these options leases the blobs that it finds. */
  constructor(
    store: BlobStore,
    private readonly leases: Leases,
    private readonly isLeasing: (options: ReplicaStatOptions) => boolean,
  ) {
    super(store);
  }

  override stat(hashes: readonly BlobHash[], options?: ReplicaStatOptions): Promise<(BlobStat | undefined)[]> {
    if (options !== undefined && this.isLeasing(options)) return this.#statAndLease(hashes, options);
    if (options?.protection !== 'use') return super.stat(hashes, options);
    return super.stat(hashes, options).then((stats) => {
      for (const [index, stat] of stats.entries()) if (stat !== undefined) this.leases.touch(hashes[index]!);
      return stats;
    });
  }

  async #statAndLease(hashes: readonly BlobHash[], options: ReplicaStatOptions): Promise<(BlobStat | undefined)[]> {
    const { leases } = this;
    const { skipped, recorded } = leases.renew(hashes);
    const stats = await super.stat(hashes, options);
    const late = skipped.filter((index) => stats[index] !== undefined);
    const unleased = late.map((index) => hashes[index]!);
    if (late.length > 0) leases.grant(unleased);
    if (leases.breaksLeases) return stats;
    if (late.length > 0) {
      // A blob may have been evicted before its lease was granted.
      for (const [at, stat] of (await super.stat(unleased, options)).entries()) stats[late[at]!] = stat;
    }
    const outdated = [...late, ...recorded].flatMap((index) => (stats[index] === undefined ? [] : [hashes[index]!]));
    return leases.untilDurable(outdated)?.then(() => stats) ?? stats;
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    const written = await super.write(source, options);
    await this.#afterWrite([written.digest.hash], options);
    return written;
  }

  override async writeMany(
    blobs: readonly NamedBlob[],
    options?: WriteManyOptions,
  ): Promise<(WriteResult | CairnError)[]> {
    const results = await super.writeMany(blobs, options);
    const stored = blobs.filter((_, index) => !(results[index] instanceof CairnError)).map(({ digest }) => digest.hash);
    await this.#afterWrite(stored, options);
    return results;
  }

  async #afterWrite(
    hashes: readonly BlobHash[],
    { isValue, collectable }: Pick<WriteOptions, 'isValue' | 'collectable'> = {},
  ): Promise<void> {
    const { leases } = this;
    if (isValue) {
      for (const hash of hashes) leases.withdrawFromWrite(hash);
      return;
    }
    if (collectable === true) for (const hash of hashes) leases.touch(hash);
    if (collectable) return leases.untilDurable(hashes);
    leases.grant(hashes);
    const exposed = leases.breaksLeases ? [] : hashes.filter((hash) => leases.wasWithdrawn(hash));
    if (exposed.length > 0 && (await super.stat(exposed, { intent: 'keep' })).includes(undefined)) {
      throw new CairnError('unavailable', 'the blob was evicted during its upload: try again');
    }
    return leases.untilDurable(hashes);
  }
}

/** The store below a replica, which grants leases to the nodes that rely on it. `leases` is undefined unless it is a cache. */
export function replicaBase(store: BlobStore, leases: Leases | undefined): BlobStore {
  return leases === undefined ? store : new DurableLeaseStore(store, leases, ({ reliedOn }) => reliedOn === true);
}
