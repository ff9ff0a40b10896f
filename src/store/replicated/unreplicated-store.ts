// The local store as clients use it until replication begins. A write or delete that is in flight when replication
// begins has bypassed the other replicas, so it is applied to them before it is acknowledged.

import { Semaphore } from '../../base/async/semaphore.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import type {
  BlobSource,
  BlobStore,
  DeleteOptions,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import type { ReplicatedStore } from './replicated-store.js';

export interface UnreplicatedStoreDeps {
  readonly store: BlobStore;
  readonly isReplicated: () => boolean;
  readonly others: Pick<ReplicatedStore, 'spread' | 'delete'>;
}

export class UnreplicatedStore extends ForwardingStore {
  readonly #isReplicated: () => boolean;
  readonly #others: UnreplicatedStoreDeps['others'];

  constructor({ store, isReplicated, others }: UnreplicatedStoreDeps) {
    super(store);
    this.#isReplicated = isReplicated;
    this.#others = others;
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const written = await super.write(source, options);
    const { collectable, signal } = options;
    return this.#isReplicated() ? this.#others.spread(written, { collectable, signal }) : written;
  }

  override async writeMany(
    blobs: readonly NamedBlob[],
    options: WriteManyOptions = {},
  ): Promise<(WriteResult | CairnError)[]> {
    const results = await super.writeMany(blobs, options);
    if (!this.#isReplicated()) return results;
    const semaphore = new Semaphore(clusterLimits.copiesConcurrencyMax);
    const { collectable, signal } = options;
    const spread = async (written: WriteResult) => {
      try {
        return await semaphore.run(() => this.#others.spread(written, { collectable, signal }));
      } catch (error) {
        if (error instanceof CairnError) return error;
        throw error;
      }
    };
    return Promise.all(results.map((result) => (result instanceof CairnError ? result : spread(result))));
  }

  override async delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    const existed = await super.delete(hashes, options);
    if (this.#isReplicated()) await this.#others.delete(hashes, options);
    return existed;
  }
}
