// Replication in a worker thread, which reads and writes the replicas without the main thread.

import type { ServingState } from '../../api/common/serving-state.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { KvStore } from '../../meta/kv.js';
import type { NodeKeyRecords } from '../../store/replicated/key-records/node-key-records.js';
import type { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import type { ServerConfig } from '../config/config.js';
import { keyRecordsOverReplicas } from './cluster-key-records.js';
import { clusterStore } from './cluster-store.js';
import { type FollowNodesDeps, followNodes } from './follow-nodes.js';

export interface WorkerReplicationDeps
  extends Pick<FollowNodesDeps, 'logger' | 'tracer' | 'clock' | 'random' | 'token'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'durability' | 'cache' | 'raft' | 'meta'>;
  readonly localReplica: BlobStore;
  /** The key records on this node's disk, and the same as a replica. */
  readonly keyRecords: KeyRecordStore;
  readonly replicaKeyRecords: NodeKeyRecords;
  readonly serving: Pick<ServingState, 'disk'>;
  readonly kv: Omit<KvStore, 'close'>;
  readonly reclaimer?: DiskReclaimer | undefined;
  onBehind(nodeId: string): void;
}

export interface WorkerReplication extends Pick<ReplicatedStore, 'settled'> {
  readonly blobs: BlobStore;
  readonly keyRecords: KeyRecordStore;
  /** False until this thread has seen the cluster's first placement, which may be after the server has reported its start. */
  hasPlacement(): boolean;
  close(): Promise<void>;
}

/** Rejects if the metadata cannot be read. */
export async function openWorkerReplication(deps: WorkerReplicationDeps): Promise<WorkerReplication> {
  const { config, keyRecords, clock, serving } = deps;
  const nodeView = await followNodes({ ...deps, durability: config.durability, tls: config.raft });
  const { map, staleMarks, stores, replicated, clients } = clusterStore({
    ...deps,
    nodeView,
    localReplica: () => deps.localReplica,
  });
  const replicas = {
    keyRecords,
    map,
    staleMarks,
    clock,
    lag: stores.lag,
    areMarksLate: () => config.meta === 'raft' && serving.disk !== 'ok',
    nodeOf: (nodeId: string) => nodeView.peers.agentOf(nodeId),
  };
  return {
    blobs: clients,
    keyRecords: keyRecordsOverReplicas(replicas, deps.replicaKeyRecords).replicated,
    settled: (...args) => replicated.settled(...args),
    hasPlacement: () => map.placementRevision > 0,
    async close() {
      await clients.close();
      map.close();
      await nodeView.close();
    },
  };
}
