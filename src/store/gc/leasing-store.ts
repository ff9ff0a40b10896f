// A `BlobStore` that protects the blobs that its callers rely on. It grants a lease on every read and on every `stat`
// with an intent, and applies the open holds to collectable blobs that are found or written. The underlying store
// grants the leases of new blobs, because only it knows when they become visible.

import type {
  BlobHandle,
  BlobStat,
  BlobStore,
  NamedBlob,
  StatOptions,
  WriteManyOptions,
  WriteResult,
} from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import { holdBlobs, type SharedHolds } from './holds.js';
import type { Leases } from './leases.js';

export interface LeasingStoreDeps {
  readonly store: BlobStore;
  /** Undefined unless the store is a cache. */
  readonly leases: Leases | undefined;
  readonly holds: SharedHolds;
}

export class LeasingStore extends ForwardingStore {
  readonly #leases: Leases | undefined;
  readonly #holds: SharedHolds;

  constructor({ store, leases, holds }: LeasingStoreDeps) {
    super(store);
    this.#leases = leases;
    this.#holds = holds;
  }

  override stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    // A caller without an intent does not rely on the result.
    if (options?.intent) this.#leases?.grant(hashes);
    if (options?.intent === 'hold') holdBlobs(this.#holds, hashes);
    return super.stat(hashes, options);
  }

  override open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#leases?.grant([hash]);
    return super.open(hash);
  }

  override readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.#leases?.grant([hash]);
    return super.readNow(hash, target);
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    if (options?.collectable) {
      const hashes = blobs.map(({ digest }) => digest.hash);
      holdBlobs(this.#holds, hashes);
    }
    return super.writeMany(blobs, options);
  }
}
