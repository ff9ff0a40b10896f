// The store stack: the decorators that every request of a client passes on its way to the backend. The main thread and each
// worker build theirs with the same function. From top to bottom:
//
//   WriteOnceGuard     main thread only (`write-once.ts`): refuses to delete write-once data, except for admins
//   MaintenanceStore   refuses writes while the node is in maintenance
//   MeteredStore       measures each call for the metrics
//   AdmittingStore     refuses a stream that cannot fit the quota, the cache or the disk; each replica has one too
//   delete guard       main thread: RetainingStore, which refuses to delete a blob that a GC root references
//                      worker: DelegatedDeletes, which sends each delete to the main thread's guard
//                      tier: DelegatedDeletes, which sends it to the upstream
//   LeasingStore       grants leases (in a cache) and records holds, both in memory that all threads share
//   DurableLeaseStore  in a cache, inside LeasingStore: delays a result until its lease would survive a crash
//   ChunkWritingStore  stores an edited blob or a splice as chunks
//   backend            see below
//
//   backend      main thread                                   worker
//   local        BatchingStore → LocalStore                    UnreplicatedStore → SharedStore → main thread commits
//   replicated   ReplicatedStore → LocalReplica → LocalStore   ReplicatedStore → LocalReplicaProxy → SharedStore
//                                → RemoteStore, for each peer                  → RemoteStore, for each peer
//   bucket       BatchingStore → BucketStore                   UnreplicatedStore → WorkerBucketStore → main thread
//   tier         TierStore → upstream, and LocalStore          (a tier has no workers)
//
// A replicated cache has a ReadReportingStore above its ReplicatedStore. Until a cluster has its first placement, a node that
// already stores blobs uses UnreplicatedStore → LocalStore instead. Calls of other nodes skip the stack, and go to
// `Backend.nodeStore`.

import type { Metrics } from '../../api/metrics/metrics.js';
import type { KeptUntil } from '../../api/rpc/blobs/missing-digests.js';
import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import type { BlobStore, DeleteOptions } from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import { MaintenanceStore } from '../../cluster/maintenance-store.js';
import { ChunkWritingStore } from '../../savings/chunk-writing-store.js';
import { AdmittingStore, type WriteSpace } from '../../store/cas/admitting-store.js';
import { MeteredStore } from '../../store/cas/metered-store.js';
import type { Leases, SharedLeases } from '../../store/eviction/leases.js';
import { LeasingStore } from '../../store/eviction/leasing-store.js';
import { maintenanceGuard } from '../threads/maintenance.js';
import type { SharedNumbers } from '../threads/shared-numbers.js';

export interface StoreStackDeps<Guard extends BlobStore> {
  readonly backend: BlobStore;
  readonly numbers: Pick<SharedNumbers, 'holds' | 'isReplicated' | 'maintenance'>;
  readonly space: WriteSpace;
  /** Applies here and not on the replicas, which must still accept the repair of a blob that is older than the limit. */
  readonly blobBytesMax?: number | undefined;
  /** Undefined unless the server is a cache. */
  readonly leases: Leases | undefined;
  /** Whether the backend is an upstream server. */
  readonly isRemote?: boolean | undefined;
  readonly clock: Clock;
  readonly metrics: Pick<Metrics, 'observeStore'>;
  guardDeletes(store: BlobStore): Guard;
}

export function storeStack<Guard extends BlobStore>(deps: StoreStackDeps<Guard>): { store: BlobStore; guard: Guard } {
  const { backend, numbers, leases, clock, metrics } = deps;
  const leasing = new LeasingStore({
    store: new ChunkWritingStore(backend),
    leases,
    holds: numbers.holds,
    isRemote: deps.isRemote,
  });
  const guard = deps.guardDeletes(leasing);
  const guarded = deps.isRemote ? new DelegatedDeletes(guard, backend) : guard;
  const admitting = new AdmittingStore(
    guarded,
    () => (Atomics.load(numbers.isReplicated, 0) ? undefined : deps.space),
    deps.blobBytesMax,
  );
  const metered = new MeteredStore({ store: admitting, clock, observe: metrics.observeStore });
  return { store: new MaintenanceStore(metered, { refuseWrites: maintenanceGuard(numbers) }), guard };
}

/** Sends deletes to the store that knows the GC roots: a worker's main thread, or a tier's upstream. */
export class DelegatedDeletes extends ForwardingStore {
  constructor(
    store: BlobStore,
    private readonly target: Pick<BlobStore, 'delete'>,
  ) {
    super(store);
  }

  override delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    return this.target.delete(hashes, options);
  }
}

/** Undefined unless the server is a cache. */
export function keptUntil(clock: Clock, leases: SharedLeases | undefined): KeptUntil | undefined {
  return leases && ((isLeased = true) => clock.now() + (isLeased ? 1000 * leases.seconds : 0));
}
