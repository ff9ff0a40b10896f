// Estimates the work that is left until the placement reaches its target.

import { nextPlacement } from './next-placement.js';
import type { Placement } from './placement.js';
import { withFilled, withLeft } from './placement-events.js';
import { type PlacementTarget, takesReplicas } from './placement-target.js';

/** Requests run the estimate on the main thread, so it must end even if the placement never came to rest. */
export const movesPerReplicaCountMax = 4;

/** Counts the backfills that are still needed, by running all placement steps as if each move finished immediately. */
export function countMoves(placement: Placement, given: PlacementTarget): number {
  // A node that can backfill also catches up. If it stayed stale, each step would drop it, and the next add it again.
  const catchingUp = new Set(given.nodes.filter(takesReplicas).map(({ nodeId }) => nodeId));
  const isStale = (nodeId: string, index: number) => !catchingUp.has(nodeId) && given.isStale(nodeId, index);
  const target = { ...given, isStale };
  let moves = 0;
  let now = placement;
  while (moves < movesPerReplicaCountMax * now.partitions.length * target.replicationFactor) {
    let next = now;
    const filled = new Set<number>();
    for (const [index, { joining, leaving }] of now.partitions.entries()) {
      for (const nodeId of joining) {
        next = withFilled(next, index, nodeId);
        filled.add(index);
        moves++;
      }
      for (const nodeId of leaving) next = withLeft(next, index, nodeId);
    }
    next = nextPlacement(next, target, filled);
    if (next === now) break;
    now = next;
  }
  return moves;
}
