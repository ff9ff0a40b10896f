// Locates replicas for operators: the nodes that the placement names for a blob, and whether each has it.

import type { BlobHash } from '../../../base/digest.js';
import type { LocatedReplica } from '../../../cluster/cluster.js';
import type { ClusterMap } from '../placement/cluster-map.js';
import { partitionOf } from '../placement/placement.js';
import { type QueryReplicasDeps, queryReplicas } from '../quorum/query-replicas.js';

export interface LocateReplicasDeps extends QueryReplicasDeps {
  readonly map: Pick<ClusterMap, 'placement' | 'isStale' | 'isUp'>;
}

/** Returns one list for each hash, in order. */
export async function locateReplicas(
  deps: LocateReplicasDeps,
  hashes: readonly BlobHash[],
): Promise<LocatedReplica[][]> {
  const { map } = deps;
  const { placement } = map;
  const namedIn = (partition: number): Omit<LocatedReplica, 'isPresent'>[] => {
    const { replicas, joining, leaving } = placement.partitions[partition]!;
    return [
      ...replicas.map((nodeId) => ({ nodeId, role: map.isStale(nodeId, partition) ? 'stale' : 'current' }) as const),
      ...joining.map((nodeId) => ({ nodeId, role: 'joining' }) as const),
      ...leaving.map((nodeId) => ({ nodeId, role: 'leaving' }) as const),
    ];
  };
  const responses = await queryReplicas(
    { ...deps, map: { placement } },
    hashes,
    (partition) => namedIn(partition).flatMap(({ nodeId }) => (map.isUp(nodeId) ? [nodeId] : [])),
    (store, some) => store.stat(some),
  );
  return responses.map(({ values, responders }, at) =>
    namedIn(partitionOf(placement, hashes[at]!)).map((named) => {
      const index = responders.indexOf(named.nodeId);
      return { ...named, isPresent: index < 0 ? undefined : values[index] !== undefined };
    }),
  );
}
