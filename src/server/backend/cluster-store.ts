// The store over all replicas of a cluster. The main thread and each worker build their own, over their view of the
// local replica, and call the other nodes directly.

import type { Clock } from '../../base/clock.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { KvStore } from '../../meta/kv.js';
import { NodeStores } from '../../store/replicated/peers/node-stores.js';
import { ReplicaLag } from '../../store/replicated/peers/replica-lag.js';
import { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import { StaleMarks } from '../../store/replicated/placement/stale-marks.js';
import { Tombstones } from '../../store/replicated/quorum/tombstones.js';
import { ReadReportingStore } from '../../store/replicated/read-reporting-store.js';
import { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import type { ServerConfig } from '../config/config.js';
import type { NodeView } from './follow-nodes.js';
import { admittingReplica } from './write-space.js';

export interface ClusterStoreDeps<Local extends BlobStore> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'cache'>;
  readonly kv: Omit<KvStore, 'close'>;
  readonly nodeView: NodeView;
  readonly clock: Clock;
  readonly random: Random;
  readonly reclaimer?: DiskReclaimer | undefined;
  /** See `ReplicaLag`. */
  onBehind(nodeId: string): void;
  localReplica(map: FollowedMap, staleMarks: StaleMarks): Local;
}

export type ClusterStore<Local extends BlobStore> = ReturnType<typeof clusterStore<Local>>;

export function clusterStore<Local extends BlobStore>(deps: ClusterStoreDeps<Local>) {
  const { config, kv, clock, random } = deps;
  const { rows, nodes, peers } = deps.nodeView;
  const self = config.nodeId;
  const map = new FollowedMap({ self, rows, nodes });
  const staleMarks = new StaleMarks({ kv, map, clock });
  const local = deps.localReplica(map, staleMarks);
  const admitting = admittingReplica(local, config, deps.reclaimer);
  const stores = new NodeStores<BlobStore>({
    of: (nodeId) => (nodeId === self ? admitting : peers.storeOf(nodeId)),
    lag: new ReplicaLag(clock, deps.onBehind),
    clock,
  });
  const tombstones = new Tombstones({ kv, map, random });
  const freeBytes = async () => (await diskSpaceOf(config.data)).freeBytes;
  const replicated = new ReplicatedStore({ map, nodes: stores, staleMarks, tombstones, clock, freeBytes });
  // A cache reports reads to the replicas, for their LRU eviction.
  const clients: BlobStore = config.cache === undefined ? replicated : new ReadReportingStore(replicated, clock);
  return { map, staleMarks, local, admitting, stores, tombstones, replicated, clients };
}
