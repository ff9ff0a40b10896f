// Chooses the number of partitions. Too few make the balance coarse and moves slow; too many make the placement large.

import type { Placement } from './placement.js';
import { type PlacementTarget, possibleReplicas } from './placement-target.js';

/** The minimum average number of partitions per node, until `bitsMax` is reached. */
const partitionsPerNodeMin = 32;
/** Each backfill queries the other nodes several times, and joining a small cluster should take only seconds. */
const bitsMin = 6;
const bitsMax = 16;

export function wantedBits(target: Pick<PlacementTarget, 'nodes' | 'replicationFactor' | 'bits'>): number {
  if (target.bits !== undefined) return target.bits;
  const partitions = (target.nodes.length * partitionsPerNodeMin) / Math.max(1, possibleReplicas(target));
  return Math.min(Math.max(Math.ceil(Math.log2(partitions)), bitsMin), bitsMax);
}

/** Whether more partitions are wanted. Never while one is moving or stale, because a split renumbers them. */
export function canSplit({ bits, partitions }: Placement, target: PlacementTarget): boolean {
  return (
    bits < wantedBits(target) &&
    partitions.every(
      ({ replicas, joining, leaving }, index) =>
        joining.length === 0 && leaving.length === 0 && !replicas.some((nodeId) => target.isStale(nodeId, index)),
    )
  );
}

export function splitPartitions({ bits, partitions }: Placement): Placement {
  return { bits: bits + 1, partitions: partitions.flatMap((partition) => [partition, partition]) };
}
