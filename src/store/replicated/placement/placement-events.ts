// What follows for a placement when something has happened. Reports about groups that have changed since change nothing.

import type { Placement, PlacementGroup } from './placement.js';
import { PlacementDraft } from './placement-draft.js';
import { wantedBits } from './placement-size.js';
import type { PlacementTarget } from './placement-target.js';

/** Nodes that are looked at for a place in the first placement, of which a very large cluster has many to give. */
const candidatesMax = 16;

/**
 * The first placement of a cluster. `holders` are those of its nodes that may have blobs already. If there are any, each group is with
 * one of them, and the others leave it, which brings together what they have; the steps that follow make copies. One node at least must
 * be open.
 */
export function firstPlacement(aims: PlacementTarget, holders: readonly string[]): Placement {
  const isFresh = holders.length === 0;
  const nodes = aims.nodes.filter(({ nodeId, use }) => (isFresh ? use === 'open' : holders.includes(nodeId)));
  const copies = isFresh ? Math.min(aims.copies, nodes.length) : 1;
  const bits = wantedBits(aims);
  const groups: PlacementGroup[] = Array(2 ** bits).fill({ replicas: [], joining: [], leaving: [] });
  const draft = new PlacementDraft(groups, copies, {
    ...aims,
    nodes: nodes.map((node) => ({ ...node, use: 'open' })),
    fillsPerNodeMax: Number.POSITIVE_INFINITY,
  });
  const ring = [...draft.holders, ...draft.holders];
  let start = 0;
  for (let copy = 0; copy < copies; copy++) {
    for (const index of groups.keys()) {
      const candidates = ring.slice(start, start + Math.min(candidatesMax, nodes.length));
      draft.add(index, draft.nextFor(index, draft.seats(index), candidates)!);
      start = (start + candidatesMax) % nodes.length;
    }
  }
  const isElsewhere =
    ({ replicas }: PlacementGroup) =>
    (nodeId: string) =>
      !replicas.includes(nodeId);
  return { bits, groups: draft.groups.map((group) => ({ ...group, leaving: holders.filter(isElsewhere(group)) })) };
}

/**
 * A node that was joining has every blob of the group whose write was answered. It becomes a replica; the next step takes out the one
 * whose place it takes. To be written only if the node is not behind in the group at that moment.
 */
export function withFilled(placement: Placement, index: number, nodeId: string): Placement {
  return withGroup(placement, index, ({ replicas, joining, leaving }) =>
    joining.includes(nodeId)
      ? { replicas: [nodeId, ...replicas], joining: joining.filter((other) => other !== nodeId), leaving }
      : undefined,
  );
}

/** A node that was leaving a group has no blob of it any more. */
export function withLeft(placement: Placement, index: number, nodeId: string): Placement {
  return withGroup(placement, index, (group) =>
    group.leaving.includes(nodeId)
      ? { ...group, leaving: group.leaving.filter((other) => other !== nodeId) }
      : undefined,
  );
}

function withGroup(
  placement: Placement,
  index: number,
  change: (group: PlacementGroup) => PlacementGroup | undefined,
): Placement {
  const group = placement.groups[index];
  const changed = group && change(group);
  return changed === undefined ? placement : { ...placement, groups: placement.groups.with(index, changed) };
}
