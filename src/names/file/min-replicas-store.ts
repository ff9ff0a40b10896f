// A `BlobStore` decorator that requires a minimum number of replicas on every write and `stat`.

import type { BlobHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import type {
  BlobSource,
  BlobStat,
  BlobStore,
  NamedBlob,
  StatOptions,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';

export function withMinReplicas(store: BlobStore, copiesMin: number | undefined): BlobStore {
  return copiesMin ? new MinReplicasStore(store, copiesMin) : store;
}

class MinReplicasStore extends ForwardingStore {
  constructor(
    store: BlobStore,
    private readonly copiesMin: number,
  ) {
    super(store);
  }

  override stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    return super.stat(hashes, { ...options, copiesMin: this.copiesMin });
  }

  override write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    return super.write(source, { ...options, copiesMin: this.copiesMin });
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    return super.writeMany(blobs, { ...options, copiesMin: this.copiesMin });
  }
}
