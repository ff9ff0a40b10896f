// The `BlobStore` of a tier: the upstream's blobs, with local copies.

import { InFlight } from '../base/async/in-flight.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  ListOptions,
  NamedBlob,
  StatOptions,
  StoreUsage,
  WriteResult,
} from '../base/store/blob-store.js';
import { RemoteStore } from '../client/remote-store.js';
import { inRunsOf } from '../client/transport/wire.js';
import type { TierOpenOptions, TierReads } from './tier-reads.js';
import type { TierWriteManyOptions, TierWriteOptions, TierWrites } from './tier-writes.js';
import type { Upstream } from './upstream.js';

export interface TierStoreDeps {
  readonly upstream: Pick<Upstream, 'call' | 'contact'>;
  readonly local: Pick<BlobStore, 'close'>;
  readonly reads: TierReads;
  readonly writes: TierWrites;
}

/** A `TierStore`, or the store stack above it. */
export type TierBlobs = Pick<TierStore, 'stat' | 'open' | 'write' | 'writeMany'>;

export class TierStore implements BlobStore {
  readonly #writes = new InFlight();
  #isClosed = false;

  constructor(private readonly deps: TierStoreDeps) {}

  async stat(hashes: readonly BlobHash[], options?: StatOptions): Promise<(BlobStat | undefined)[]> {
    this.#refuseWhenClosed();
    return this.deps.reads.stat(hashes, options);
  }

  async open(hash: BlobHash, options?: TierOpenOptions): Promise<BlobHandle | undefined> {
    this.#refuseWhenClosed();
    return this.deps.reads.open(hash, options);
  }

  readNow(hash: BlobHash, target: Uint8Array): number | undefined {
    this.#refuseWhenClosed();
    return this.deps.reads.readNow(hash, target);
  }

  async write(source: BlobSource, options: TierWriteOptions = {}): Promise<WriteResult> {
    this.#refuseWhenClosed();
    return this.#writes.track(this.deps.writes.write(source, options));
  }

  async writeMany(
    blobs: readonly NamedBlob[],
    options: TierWriteManyOptions = {},
  ): Promise<(WriteResult | CairnError)[]> {
    this.#refuseWhenClosed();
    return this.#writes.track(this.deps.writes.writeMany(blobs, options));
  }

  async delete(hashes: readonly BlobHash[], options: DeleteOptions = {}): Promise<boolean[]> {
    this.#refuseWhenClosed();
    // Only the upstream collects garbage: this server does not know its roots.
    if (options.collectableOnly) return hashes.map(() => false);
    const existed: boolean[] = [];
    for (const run of inRunsOf(hashes, protocolLimits.batchItemsCountMax)) {
      existed.push(...(await this.deps.upstream.call(({ tier }) => tier.deleteBlobs(run, options))));
    }
    await this.deps.reads.forget(hashes);
    return existed;
  }

  async list(options: ListOptions): Promise<Digest[]> {
    this.#refuseWhenClosed();
    return options.collectableOnly ? [] : this.#remote((store) => store.list(options));
  }

  async usage(): Promise<StoreUsage> {
    this.#refuseWhenClosed();
    return this.#remote((store) => store.usage());
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled([this.#writes.settled(), this.deps.reads.close()]);
    await this.deps.local.close();
  }

  #remote<T>(work: (store: BlobStore) => Promise<T>): Promise<T> {
    const { upstream } = this.deps;
    const { durability } = upstream.contact.info;
    return upstream.call(({ blobs }) => work(new RemoteStore({ client: blobs, durability })));
  }

  #refuseWhenClosed(): void {
    if (this.#isClosed) throw new CairnError('unavailable', 'the store is closed');
  }
}
