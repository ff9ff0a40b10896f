// Estimates the work that is left until the placement reaches its target.

import { nextPlacement } from './next-placement.js';
import type { Placement } from './placement.js';
import { withFilled, withLeft } from './placement-events.js';
import type { PlacementTarget } from './placement-target.js';

/** Counts the backfills that are still needed, by running all placement steps as if each move finished immediately. */
export function countMoves(placement: Placement, target: PlacementTarget): number {
  let moves = 0;
  let now = placement;
  for (;;) {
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
    if (next === now) return moves;
    now = next;
  }
}
