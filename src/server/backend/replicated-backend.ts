// The backend of a node that shares its metadata with others: the local store as one replica among several. Until the
// cluster has a placement, it behaves like the local backend.

import type { BlobHash } from '../../base/digest.js';
import { BatchingStore } from '../../base/store/batching-store.js';
import { forwardKeyRecords } from '../../base/store/key-record-store.js';
import { KeyScan } from '../../names/cache-key/key-scan.js';
import { dropStaleLocally } from '../../names/cache-key/stale-key-records.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { slowReplicaCheck, writeQuorumCheck } from '../health/link-checks.js';
import { comparisonCheck } from '../health/node-checks.js';
import { type Backend, type BackendDeps, type BackendKeyRecords, scanOfStore } from './backend.js';
import type { NodeView } from './follow-nodes.js';
import { localBackend } from './local-backend.js';
import { replicatedSavings } from './replicated-savings.js';
import type { Replication } from './replication.js';

export function replicatedBackend(
  deps: BackendDeps,
  disk: LocalStore,
  replication: Replication,
  nodeView: NodeView,
): Backend {
  const base = localBackend(deps, disk);
  const { map, behindAt } = replication;
  const { local, replicated, partitions, dropStale } = replication.clusterKeyRecords;
  const onDisk = { find: (blobs: readonly BlobHash[]) => local.findCacheKeys(blobs) };
  const anywhere = {
    find: (blobs: readonly BlobHash[]) => (replication.isReplicated ? replicated : local).findCacheKeys(blobs),
  };
  const list: BackendKeyRecords['list'] = (after, limit) =>
    replication.isReplicated ? partitions.list(after) : base.keyRecords.list(after, limit);
  const scan = new KeyScan({ name: 'key-scan', list, clock: deps.clock, tasks: deps.tasks });
  // Each replica drops its own records, which a listing of the whole cluster does not show.
  const replica = scanOfStore('replica-key-scan', deps, disk, {
    dropStale: (...found) =>
      replication.isReplicated
        ? dropStale(...found)
        : dropStaleLocally(disk.keyRecords, (blob) => disk.has(blob), ...found),
  });
  return {
    ...base,
    blobs: new BatchingStore(replication.store, deps.config.cache === undefined ? 'chunks' : undefined, (hash) =>
      replication.replicaInfo.replicasOf(hash).toSorted().join(),
    ),
    nodeStore: replication.local,
    soleStore: undefined,
    replication,
    keyRecords: {
      ...forwardKeyRecords(() => (replication.isReplicated ? replicated : disk.keyRecords)),
      list,
      // Without gateways an explicit delete should not wait for other nodes, or fail with them.
      referenced: deps.config.gateways.length > 0 ? anywhere : onDisk,
      referencedAnywhere: anywhere,
      cleaner: replica.cleaner,
      scan,
      async stopScans() {
        await Promise.all([scan.close(), replica.stopScans()]);
      },
    },
    gc: {
      ...base.gc,
      twoPhaseDelete: () => (replication.isReplicated ? replication.sweeps : undefined),
      listCandidates: replication.listCandidates,
    },
    savings: replicatedSavings(base.savings, disk, replication, nodeView),
    healthChecks: [
      comparisonCheck(replication),
      writeQuorumCheck({
        map,
        urlOf: (nodeId) => nodeView.nodes.find(nodeId)?.url,
        ping: async (nodeId) => replication.agentOf(nodeId).ping(),
      }),
      slowReplicaCheck({ map, clock: deps.clock, behindAt }),
      ...base.healthChecks,
    ],
    label: () => (replication.isReplicated ? 'replicated' : 'local'),
    hasPeers: () => replication.isReplicated,
  };
}
