// Chooses the backend that the configuration names, and opens it together with the metadata.

import type { BlobHash } from '../../base/digest.js';
import type { Tracer } from '../../base/monitoring/tracer.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { RetainingStore } from '../../store/gc/retaining-store.js';
import { type AccountsMark, accountsMarkFile } from '../../store/trust/accounts-mark.js';
import type { NamesMark } from '../../store/trust/names-mark.js';
import type { Upstream } from '../../tier/upstream.js';
import { engineOf } from '../config/config.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import type { SharedNumbers } from '../threads/shared-numbers.js';
import type { Backend, BackendDeps } from './backend.js';
import { bucketBackend } from './bucket-backend.js';
import { localBackend } from './local-backend.js';
import { openBucket } from './open-bucket.js';
import type { Cache } from './open-cache.js';
import type { OpenedMetadata } from './open-metadata.js';
import { type OpenStoresDeps, openServedStores } from './open-stores.js';
import { replicatedBackend } from './replicated-backend.js';
import { openReplication } from './replication.js';
import type { ThisNode } from './this-node.js';
import { tierBackend } from './tier-backend.js';

export interface StorageDeps
  extends BackendDeps,
    Pick<OpenStoresDeps, 'setReadOnly' | 'onWaiting' | 'onEngineRequest' | 'watch' | 'shutdownDeadline'> {
  readonly tracer: Tracer | undefined;
  readonly monitor: Pick<HealthMonitor, 'add'>;
  readonly cache: Cache | undefined;
  readonly numbers: SharedNumbers;
  readonly voter: DeleteVoter;
  /** Undefined unless the server is a tier. */
  readonly upstream: Upstream | undefined;
}

export interface Storage {
  readonly metadata: OpenedMetadata;
  /** The store that was opened. The caller closes it after the metadata. */
  readonly store: Pick<BlobStore, 'close'>;
  readonly accountsMark: AccountsMark;
  /** Undefined unless the blobs are on this server's disk. */
  readonly namesMark?: NamesMark | undefined;
  /** Whether the local log has a loss that no operator has accepted. */
  readonly hasLostRecords: boolean;
  /** A second step, because a replica needs the other nodes, which are read from the metadata. */
  openBackend(nodeView: ThisNode): Promise<Backend>;
}

export type OpenStorage = (deps: StorageDeps) => Promise<Storage>;

export async function openStorage(deps: StorageDeps): Promise<Storage> {
  const { config, cache, numbers, voter } = deps;
  const { bucket } = config;
  const findHeld = (blobs: readonly BlobHash[], areStandalone?: boolean) => voter.findHeld(blobs, areStandalone);
  if (bucket !== undefined) {
    const opened = await openBucket({ ...deps, bucket, findHeld, use: cache?.use });
    return { ...opened, hasLostRecords: false, openBackend: async (nodeView) => bucketBackend(deps, opened, nodeView) };
  }
  const { store, metadata, namesMark } = await openServedStores({ ...deps, quota: cache?.evictor });
  const openBackend = async (nodeView: ThisNode) => {
    if (deps.upstream !== undefined) return tierBackend(deps, store, deps.upstream);
    if (!engineOf(config).isShared) return localBackend(deps, store);
    const replication = await openReplication({
      ...deps,
      store,
      kv: metadata.kv,
      members: metadata.members,
      nodeView,
      findHeld,
      leases: cache?.leases,
      reclaimer: cache?.reclaimer ?? store.gate,
      pendingDeletesCount: numbers.pendingDeletes,
      onReplicated: () => Atomics.store(numbers.isReplicated, 0, 1),
    });
    return replicatedBackend(deps, store, replication, nodeView);
  };
  return {
    store,
    metadata,
    accountsMark: accountsMarkFile(config.data),
    namesMark,
    hasLostRecords: store.loss !== undefined,
    openBackend,
  };
}

/**
 * This server's vote in the two-phase deletes of other servers. They can request a vote as soon as the backend is open,
 * before the store stack exists. Until then this server has no clients, and so holds no blob.
 */
export class DeleteVoter {
  #stack: Pick<RetainingStore, 'findHeld'> | undefined;

  attach(stack: Pick<RetainingStore, 'findHeld'>): void {
    this.#stack = stack;
  }

  /** Returns the blobs that must not be deleted, because a client or a write in flight on this server holds them. */
  async findHeld(blobs: readonly BlobHash[], areStandalone?: boolean): Promise<BlobHash[]> {
    return (await this.#stack?.findHeld(blobs, areStandalone)) ?? [];
  }
}
