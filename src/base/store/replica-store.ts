// The store of one replica, as the other nodes of a cluster call it. Clients use `BlobStore`.

import type { BlobHash } from '../digest.js';
import type { BlobStat, BlobStore, StatOptions } from './blob-store.js';

export interface ReplicaStatOptions extends StatOptions {
  /**
   * The calling node will report the blobs to a client as present. The replica hides blobs that are prepared for
   * deletion, and a cache grants a lease on the others.
   */
  readonly reliedOn?: true | undefined;
}

export interface ReplicaStore extends BlobStore {
  stat(hashes: readonly BlobHash[], options?: ReplicaStatOptions): Promise<(BlobStat | undefined)[]>;
}
