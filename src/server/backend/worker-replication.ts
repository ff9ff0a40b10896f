// Replication in a worker thread, which reads and writes the replicas without the main thread.

import type { BlobStore } from '../../base/store/blob-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { KvStore } from '../../meta/kv.js';
import type { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import type { ServerConfig } from '../config/config.js';
import { clusterStore } from './cluster-store.js';
import { type FollowNodesDeps, followNodes } from './follow-nodes.js';

export interface WorkerReplicationDeps
  extends Pick<FollowNodesDeps, 'logger' | 'tracer' | 'clock' | 'random' | 'token'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'durability' | 'cache' | 'raft'>;
  readonly localReplica: BlobStore;
  readonly kv: Omit<KvStore, 'close'>;
  readonly reclaimer?: DiskReclaimer | undefined;
  onBehind(nodeId: string): void;
}

export interface WorkerReplication extends Pick<ReplicatedStore, 'settled'> {
  readonly blobs: BlobStore;
  /** Throws while the cluster is in maintenance. */
  refuseWrites(): void;
  close(): Promise<void>;
}

/** Rejects if the metadata cannot be read. */
export async function openWorkerReplication(deps: WorkerReplicationDeps): Promise<WorkerReplication> {
  const { config } = deps;
  const nodeView = await followNodes({ ...deps, durability: config.durability, tls: config.raft.tls });
  const { map, replicated, clients } = clusterStore({ ...deps, nodeView, localReplica: () => deps.localReplica });
  return {
    blobs: clients,
    refuseWrites: () => nodeView.nodes.refuseWritesOfAll(),
    settled: (...args) => replicated.settled(...args),
    async close() {
      await clients.close();
      map.close();
      await nodeView.close();
    },
  };
}
