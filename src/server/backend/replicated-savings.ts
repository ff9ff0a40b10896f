// Compression at rest and chunk sharing on a node of a cluster. Each node converts its own replicas, and claims their
// chunks under its store id. The chunks are ordinary blobs of the cluster, and may be on any nodes.

import type { SavingsBackend } from '../../savings/savings-backend.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { hasStoreDeparted, isStoreOffline } from '../../store/replicated/placement/lost-store.js';
import { currentReplicasMin } from '../../store/replicated/quorum/replica-set.js';
import { localChunksFirst } from '../../store/replicated/read/local-chunks-first.js';
import type { NodeView } from './follow-nodes.js';
import type { Replication } from './replication.js';

/** The capability of a node that serves `TakeChunked`, and whose flags let edited blobs share their chunks. */
export const takesChunked = 'takes-chunked';

export function replicatedSavings(
  base: SavingsBackend,
  disk: LocalStore,
  replication: Replication,
  { rows, nodes }: NodeView,
): SavingsBackend {
  const { map, replicaInfo } = replication;
  const chunks = localChunksFirst(
    { stat: (hashes) => disk.stat(hashes), open: base.chunks.open },
    () => replication.store,
  );
  disk.readChunksFrom(chunks);
  return {
    ...base,
    chunks,
    confirmClaimsWith(confirm) {
      disk.confirmChunksWith(async (hash) => (replication.isReplicated ? confirm(hash) : undefined));
    },
    writerStatus(writer) {
      if (writer === disk.encodings.writer) return 'own';
      if (!rows.isCurrent) return 'replica';
      if (hasStoreDeparted(rows, map, writer)) return 'departed';
      return isStoreOffline(rows, map, writer) ? 'offline' : 'replica';
    },
    mayHaveMissedDeletes: () =>
      !map.isCurrent ||
      map.placement.partitions.some(
        ({ joining, leaving }, index) => map.isStale(map.self, index) || [...joining, ...leaving].includes(map.self),
      ),
    onCaughtUp(listener) {
      const isStale = () =>
        replication.isReplicated && map.placement.partitions.some((_, index) => map.isStale(map.self, index));
      let wasStale = isStale();
      return map.onChange(() => {
        const before = wasStale;
        wasStale = isStale();
        if (before && !wasStale) listener();
      });
    },
    replicas() {
      if (!replication.isReplicated) return undefined;
      const placed = map.placement.partitions.reduce((most, { replicas }) => Math.max(most, replicas.length), 0);
      const others = nodes.list().filter(({ nodeId }) => nodeId !== map.self);
      return {
        required: placed > 0 && currentReplicasMin(map) >= placed ? placed : undefined,
        others: others.map(({ nodeId, isOnline, capabilities }) => ({
          nodeId,
          isOnline,
          takesChunked: capabilities.includes(takesChunked),
          takeChunked: (...blob) => replication.agentOf(nodeId).takeChunked(...blob),
          shareBlob: (...blob) => replication.agentOf(nodeId).shareBlob(...blob),
        })),
        writeEach: replication.writeEach,
        admit: (hash, write) => replication.local.writeRecord(hash, write),
        holdersOf: replicaInfo.replicasOf,
        drop: async (hash) => void (await disk.deleteDamaged([hash])),
      };
    },
  };
}
