// How many groups there are. Few make nodes uneven, and their moves long; many make a placement large.

import type { Placement } from './placement.js';
import { type PlacementTarget, possibleReplicas } from './placement-target.js';

/** A node has at least this many groups on average, as long as there may be more. So one group is a small part of what it has. */
const groupsPerNodeMin = 32;
/** For each group that it gets, a node that joins asks all others several times. In a small cluster that should take seconds. */
const bitsMin = 6;
const bitsMax = 16;

/** The `bits` of a placement for so many nodes. */
export function wantedBits(aims: Pick<PlacementTarget, 'nodes' | 'copies' | 'bits'>): number {
  if (aims.bits !== undefined) return aims.bits;
  const groups = (aims.nodes.length * groupsPerNodeMin) / Math.max(1, possibleReplicas(aims));
  return Math.min(Math.max(Math.ceil(Math.log2(groups)), bitsMin), bitsMax);
}

/**
 * Whether there are too few groups, and nothing is known of single ones that would be wrong of their halves: each gets another number.
 */
export function canSplit({ bits, groups }: Placement, aims: PlacementTarget): boolean {
  return (
    bits < wantedBits(aims) &&
    groups.every(
      ({ replicas, joining, leaving }, index) =>
        joining.length === 0 && leaving.length === 0 && !replicas.some((nodeId) => aims.isBehind(nodeId, index)),
    )
  );
}

/** Cuts every group into two, which stay where it was. */
export function splitGroups({ bits, groups }: Placement): Placement {
  return { bits: bits + 1, groups: groups.flatMap((group) => [group, group]) };
}
