// A `BlobStore` that keeps what its callers were told: it notes a promise for each blob that is asked about or read, and a hold for
// each part that is asked about or stored by somebody who has begun one. Stored blobs get their promises from the store itself,
// which alone knows when they appear.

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
import { holdParts, type SharedHolds } from './holds.js';
import type { Leases } from './leases.js';

export interface LeasingStoreDeps {
  readonly store: BlobStore;
  /** Undefined where blobs stay until they are deleted. */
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
    // Others only look, and do not rely on the answer.
    if (options?.intent) this.#leases?.give(hashes);
    if (options?.intent === 'hold') holdParts(this.#holds, hashes);
    return super.stat(hashes, options);
  }

  override open(hash: BlobHash): Promise<BlobHandle | undefined> {
    this.#leases?.give([hash]);
    return super.open(hash);
  }

  override readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.#leases?.give([hash]);
    return super.readNow(hash, target);
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    if (options?.collectable) {
      const hashes = blobs.map(({ digest }) => digest.hash);
      holdParts(this.#holds, hashes);
    }
    return super.writeMany(blobs, options);
  }
}
