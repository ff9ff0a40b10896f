// Chooses the number of partitions. Too few make the balance coarse and moves slow; too many make the placement large.

import type { Placement } from './placement.js';
import { type PlacementTarget, possibleReplicas } from './placement-target.js';

/** The minimum average number of partitions per node, until `bitsMax` is reached. */
const partitionsPerNodeMin = 32;
/** Each backfill queries the other nodes several times, and joining a small cluster should take only seconds. */
const bitsMin = 6;
const bitsMax = 16;

export function wantedBits(aims: Pick<PlacementTarget, 'nodes' | 'copies' | 'bits'>): number {
  if (aims.bits !== undefined) return aims.bits;
  const groups = (aims.nodes.length * partitionsPerNodeMin) / Math.max(1, possibleReplicas(aims));
  return Math.min(Math.max(Math.ceil(Math.log2(groups)), bitsMin), bitsMax);
}

/** Whether more partitions are wanted. Never while one is moving or stale, because a split renumbers them. */
export function canSplit({ bits, groups }: Placement, aims: PlacementTarget): boolean {
  return (
    bits < wantedBits(aims) &&
    groups.every(
      ({ replicas, joining, leaving }, index) =>
        joining.length === 0 && leaving.length === 0 && !replicas.some((nodeId) => aims.isBehind(nodeId, index)),
    )
  );
}

export function splitPartitions({ bits, groups }: Placement): Placement {
  return { bits: bits + 1, groups: groups.flatMap((group) => [group, group]) };
}
