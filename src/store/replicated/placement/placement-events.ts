// The first placement, and the transitions that move reports cause. An outdated report changes nothing.

import type { Placement, PlacementGroup } from './placement.js';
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
  return withPartition(placement, index, (group) =>
    group.leaving.includes(nodeId)
      ? { ...group, leaving: group.leaving.filter((other) => other !== nodeId) }
      : undefined,
  );
}

function withPartition(
  placement: Placement,
  index: number,
  change: (group: PlacementGroup) => PlacementGroup | undefined,
): Placement {
  const group = placement.groups[index];
  const changed = group && change(group);
  return changed === undefined ? placement : { ...placement, groups: placement.groups.with(index, changed) };
}
