// The first placement, and the transitions that move reports cause. An outdated report changes nothing.

import type { Partition, Placement } from './placement.js';
import { PlacementDraft } from './placement-draft.js';
import { wantedBits } from './placement-size.js';
import type { PlacementTarget } from './placement-target.js';

/** Bounds the candidates for each replica of the first placement, which keeps very large clusters fast. */
const candidatesMax = 16;

/**
 * `holders` are the nodes that may have pre-existing blobs. If there are any, each partition gets one of them as its
 * only replica and the others as leaving nodes, which merges their blobs; later steps add replicas. At least one node
 * must be open.
 */
export function firstPlacement(target: PlacementTarget, holders: readonly string[]): Placement {
  const isFresh = holders.length === 0;
  const nodes = target.nodes.filter(({ nodeId, use }) => (isFresh ? use === 'open' : holders.includes(nodeId)));
  const replicationFactor = isFresh ? Math.min(target.replicationFactor, nodes.length) : 1;
  const bits = wantedBits(target);
  const partitions: Partition[] = Array(2 ** bits).fill({ replicas: [], joining: [], leaving: [] });
  const draft = new PlacementDraft(partitions, replicationFactor, {
    ...target,
    nodes: nodes.map((node) => ({ ...node, use: 'open', isFull: false })),
    backfillsPerNodeMax: Number.POSITIVE_INFINITY,
  });
  const ring = [...draft.holders, ...draft.holders];
  let start = 0;
  for (let copy = 0; copy < replicationFactor; copy++) {
    for (const index of partitions.keys()) {
      const candidates = ring.slice(start, start + Math.min(candidatesMax, nodes.length));
      draft.add(index, draft.nextFor(index, draft.seats(index), candidates)!);
      start = (start + candidatesMax) % nodes.length;
    }
  }
  const isElsewhere =
    ({ replicas }: Partition) =>
    (nodeId: string) =>
      !replicas.includes(nodeId);
  return {
    bits,
    partitions: draft.partitions.map((partition) => ({
      ...partition,
      leaving: holders.filter(isElsewhere(partition)),
    })),
  };
}

/**
 * Promotes a joining node that has every acknowledged write to a replica. The next step removes the replica that it
 * replaces. The result may be committed only while the node is not marked stale in the partition.
 */
export function withFilled(placement: Placement, index: number, nodeId: string): Placement {
  return withPartition(placement, index, ({ replicas, joining, leaving }) =>
    joining.includes(nodeId)
      ? { replicas: [nodeId, ...replicas], joining: joining.filter((other) => other !== nodeId), leaving }
      : undefined,
  );
}

export function withLeft(placement: Placement, index: number, nodeId: string): Placement {
  return withPartition(placement, index, (partition) =>
    partition.leaving.includes(nodeId)
      ? { ...partition, leaving: partition.leaving.filter((other) => other !== nodeId) }
      : undefined,
  );
}

function withPartition(
  placement: Placement,
  index: number,
  change: (partition: Partition) => Partition | undefined,
): Placement {
  const partition = placement.partitions[index];
  const changed = partition && change(partition);
  return changed === undefined ? placement : { ...placement, partitions: placement.partitions.with(index, changed) };
}
