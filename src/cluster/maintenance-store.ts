// A `BlobStore` that rejects writes with `no_node` while its node is in maintenance, and forwards everything else.

import type { CairnError } from '../base/errors.js';
import type {
  BlobSource,
  BlobStore,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../base/store/blob-store.js';
import { ForwardingStore } from '../base/store/forwarding-store.js';

export class MaintenanceStore extends ForwardingStore {
  constructor(
    store: BlobStore,
    private readonly node: { refuseWrites(): void },
  ) {
    super(store);
  }

  override async write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    return this.#unlessRefused(() => this.store.write(source, options));
  }

  override async writeMany(
    blobs: readonly NamedBlob[],
    options?: WriteManyOptions,
  ): Promise<(WriteResult | CairnError)[]> {
    return this.#unlessRefused(() => this.store.writeMany(blobs, options));
  }

  /** Also rejects a write that was in flight when maintenance began, since a migration may have missed it. */
  async #unlessRefused<T>(write: () => Promise<T>): Promise<T> {
    this.node.refuseWrites();
    const written = await write();
    this.node.refuseWrites();
    return written;
  }
}
