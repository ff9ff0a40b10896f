// Builds the replicated key records of a cluster, as `cluster-store.ts` does for its blobs.

import type { Clock } from '../../base/clock.js';
import { hashKey } from '../../base/digest.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KeyRecordStore, LocalKeyRecordStore } from '../../base/store/key-record-store.js';
import { isCacheKey, isLater } from '../../names/cache-key/cache-key.js';
import { ReferencedBlobs } from '../../names/cache-key/referenced-blobs.js';
import type { NamingKeyRecord, OnStale } from '../../names/cache-key/stale-key-records.js';
import type { NodeKeyRecords } from '../../store/replicated/key-records/node-key-records.js';
import { PartitionKeyRecords } from '../../store/replicated/key-records/partition-key-records.js';
import { ReplicaKeyRecords } from '../../store/replicated/key-records/replica-key-records.js';
import { ReplicatedKeyRecords } from '../../store/replicated/key-records/replicated-key-records.js';
import { NodeStores } from '../../store/replicated/peers/node-stores.js';
import type { ReplicaLag } from '../../store/replicated/peers/replica-lag.js';
import { type ClusterMap, throwIfCutOff } from '../../store/replicated/placement/cluster-map.js';
import type { StaleMarks } from '../../store/replicated/placement/stale-marks.js';

interface ReplicasDeps {
  /** The key records on this node's disk. */
  readonly keyRecords: KeyRecordStore;
  readonly map: ClusterMap;
  readonly staleMarks: StaleMarks;
  readonly clock: Clock;
  readonly lag: ReplicaLag;
  readonly areMarksLate: () => boolean;
  /** Throws `unavailable` for an unknown node. */
  nodeOf(nodeId: string): NodeKeyRecords;
}

export interface ClusterKeyRecordsDeps extends ReplicasDeps {
  readonly keyRecords: LocalKeyRecordStore;
  /** The blobs of the whole cluster. */
  readonly blobs: Pick<BlobStore, 'stat'>;
}

export interface ClusterKeyRecords {
  /** The local replica, which this node and its peers call. */
  readonly local: ReplicaKeyRecords;
  readonly replicated: ReplicatedKeyRecords;
  readonly partitions: PartitionKeyRecords;
  /** Implements `StaleKeyRecordsDeps.dropStale` for the local replica. */
  dropStale(keyRecords: readonly NamingKeyRecord[], onStale: OnStale): Promise<void>;
}

/** The part that each thread builds, over its view of the local replica. */
export function keyRecordsOverReplicas(deps: ReplicasDeps, local: NodeKeyRecords) {
  const { keyRecords: disk, map, staleMarks, clock, lag, nodeOf, areMarksLate } = deps;
  const nodes = new NodeStores({ of: (nodeId) => (nodeId === map.self ? local : nodeOf(nodeId)), lag, clock });
  const isMutable = ({ length }: Uint8Array) => isCacheKey(length);
  const replicated = new ReplicatedKeyRecords({
    map,
    nodes,
    staleMarks,
    clock,
    isLater,
    isMutable,
    disk,
    areMarksLate,
  });
  return { nodes, replicated };
}

export function clusterKeyRecordsOf(deps: ClusterKeyRecordsDeps): ClusterKeyRecords {
  const { keyRecords, map, blobs, clock } = deps;
  const referenced = new ReferencedBlobs(keyRecords);
  const local = new ReplicaKeyRecords({
    keyRecords,
    map,
    clock,
    isLater,
    findCacheKeys: (hashes) => referenced.find(hashes),
  });
  const { nodes, replicated } = keyRecordsOverReplicas(deps, local);
  return {
    local,
    replicated,
    partitions: new PartitionKeyRecords({ map, local, nodes, replicated, isLater }),
    dropStale: (found, onStale) =>
      local.drop(found, async () => {
        const whole = found.flatMap(({ key, blob }) => (blob === undefined ? [] : [{ key, blob }]));
        const stats = await blobs.stat(whole.map(({ blob }) => blob));
        // A node that is cut off may have an outdated placement, and would report blobs that have moved as missing.
        throwIfCutOff(map);
        const held = new Set(whole.flatMap(({ key }, at) => (stats[at] === undefined ? [] : [hashKey(key)])));
        found.filter(({ key }) => !held.has(hashKey(key))).forEach(onStale);
        return held;
      }),
  };
}
