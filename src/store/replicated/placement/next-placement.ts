// The placement algorithm. It computes one step towards the target: every partition fully replicated across zones, and
// every node with its share. The coordinator runs a step after each change and stores the result. Steps are stateless,
// so a new coordinator resumes where the last one stopped.
//
// A step adds joining nodes to partitions and removes surplus replicas. `placement-events.ts` applies the nodes'
// reports of finished backfills and hand-offs.

import type { Placement } from './placement.js';
import { type DraftNode, neighboursOf, PlacementDraft } from './placement-draft.js';
import { canSplit, splitPartitions } from './placement-size.js';
import { type PlacementTarget, possibleReplicas } from './placement-target.js';
import { settlePartition, urgencyToReplace } from './settle-partition.js';

/**
 * Returns the same object if there is nothing to do but wait for the nodes. `filled` has the partitions to which
 * `withFilled` has added a replica since the last step.
 */
export function nextPlacement(placement: Placement, target: PlacementTarget, filled?: ReadonlySet<number>): Placement {
  const replicationFactor = possibleReplicas(target);
  if (replicationFactor === 0) return placement;
  const nodes = new Map(target.nodes.map((node) => [node.nodeId, node]));
  const partitions = placement.partitions.map((partition, index) =>
    settlePartition(partition, {
      nodes,
      replicationFactor,
      hasNewReplica: filled?.has(index) === true,
      isStale: (nodeId) => target.isStale(nodeId, index),
    }),
  );
  const draft = new PlacementDraft(partitions, replicationFactor, target);
  if (!addReplicas(draft, replicationFactor)) {
    spreadOverZones(draft, replicationFactor);
    evenOut(draft, replicationFactor);
  }
  if (draft.partitions.some((partition, i) => partition !== placement.partitions[i]))
    return { ...placement, partitions: draft.partitions };
  return canSplit(placement, target) ? splitPartitions(placement) : placement;
}

/** Assigns backfills to under-replicated partitions, worst first. Returns whether any of them makes progress. */
function addReplicas(draft: PlacementDraft, replicationFactor: number): boolean {
  const lacking = draft.partitions
    .map((_, index) => ({ index, urgencies: draft.replicas(index).map(urgencyToReplace) }))
    .filter(({ urgencies }) => urgencies.filter((urgency) => urgency === 0).length < replicationFactor)
    .map(({ index, urgencies }) => ({ index, alive: urgencies.filter((urgency) => urgency < 2).length }))
    .sort((a, b) => a.alive - b.alive);
  let areMade = false;
  for (const { index } of lacking) {
    if (!draft.canBeBackfilled(index)) continue;
    if (!draft.isBackfilling(index)) {
      const holder = draft.nextFor(index, draft.seats(index).filter(remainsReplica));
      if (holder !== undefined) draft.join(index, holder);
    }
    areMade ||= draft.isProgressing(index);
  }
  return areMade;
}

/** Moves replicas to zones that have fewer replicas of the same partition. */
function spreadOverZones(draft: PlacementDraft, replicationFactor: number): void {
  const findZones = () => {
    const free = draft.holders.filter((holder) => draft.canBackfill(holder) && !draft.isLoaded(holder));
    return [...new Set(free.map(({ zone }) => zone))];
  };
  let zones = findZones();
  for (const index of completePartitions(draft, replicationFactor)) {
    const seats = draft.seats(index);
    const crowded = seats.filter((holder) => holder.use === 'open' && neighboursOf(holder, seats) > 1);
    if (crowded.length === 0) continue;
    const leaver = crowded.reduce((most, holder) =>
      (neighboursOf(holder, seats) - neighboursOf(most, seats) || fullness(holder) - fullness(most)) > 0
        ? holder
        : most,
    );
    const staying = seats.filter((holder) => holder !== leaver);
    const isBetter = (zone: string) => neighboursOf({ zone }, staying) < neighboursOf(leaver, staying);
    if (!zones.some(isBetter)) continue;
    const holder = draft.nextFor(index, staying);
    if (holder === undefined || draft.isLoaded(holder) || !isBetter(holder.zone)) continue;
    draft.join(index, holder, leaver);
    zones = findZones();
  }
}

/** Moves partitions from the fullest nodes to the emptiest while that improves the balance. */
function evenOut(draft: PlacementDraft, replicationFactor: number): void {
  const partitions = completePartitions(draft, replicationFactor);
  // Once `replicationFactor` nodes of a zone have found nothing to take, the fuller nodes in that zone will find
  // nothing either: the failed nodes cannot all have been replicas of the partition already.
  const failures = new Map<string, number>();
  const failed = new Set<DraftNode>();
  for (;;) {
    const fullest = Math.max(...draft.holders.filter(({ use }) => use === 'open').map((holder) => fullness(holder)));
    const takers = draft.holders.filter(
      (holder) =>
        draft.canBackfill(holder) &&
        fullnessWithOneMore(holder) < fullest &&
        !failed.has(holder) &&
        (failures.get(holder.zone) ?? 0) < replicationFactor,
    );
    if (takers.length === 0) return;
    const taker = takers.reduce((least, holder) =>
      fullnessWithOneMore(holder) < fullnessWithOneMore(least) ? holder : least,
    );
    if (takePartition(draft, partitions, taker, fullest)) continue;
    failed.add(taker);
    failures.set(taker.zone, (failures.get(taker.zone) ?? 0) + 1);
  }
}

/** Gives `taker` a partition from the fullest possible node, without reducing its spread over zones. */
function takePartition(
  draft: PlacementDraft,
  partitions: readonly number[],
  taker: DraftNode,
  fullest: number,
): boolean {
  let best: { readonly index: number; readonly leaver: DraftNode } | undefined;
  let most = fullnessWithOneMore(taker);
  // Each node starts at a different offset, or all new nodes would get the same partitions.
  const start = Math.abs(taker.seed + taker.partitions) % partitions.length;
  for (let i = 0; i < partitions.length && most < fullest; i++) {
    const index = partitions[(start + i) % partitions.length]!;
    const seats = draft.seats(index);
    for (const leaver of seats) {
      if (leaver.use !== 'open' || fullness(leaver) <= most) continue;
      if (draft.isBackfilling(index) || draft.isNamed(taker, index)) continue;
      const staying = seats.filter((holder) => holder !== leaver);
      if (neighboursOf(taker, staying) > neighboursOf(leaver, staying)) continue;
      best = { index, leaver };
      most = fullness(leaver);
    }
  }
  if (best !== undefined) draft.join(best.index, taker, best.leaver);
  return best !== undefined;
}

function completePartitions(draft: PlacementDraft, replicationFactor: number): readonly number[] {
  return [...draft.partitions.keys()].filter(
    (index) =>
      !draft.isBackfilling(index) &&
      draft.seats(index).length === replicationFactor &&
      draft.seats(index).every(remainsReplica),
  );
}

function remainsReplica(holder: DraftNode): boolean {
  return urgencyToReplace(holder) === 0;
}

/**
 * Partitions per unit of weight, with the last partition counting half. A partition moves if its new node ends up less
 * full than its old node was. This is Webster's apportionment method, which brings every node as close to its share as
 * whole partitions allow.
 */
function fullness({ partitions, weight }: DraftNode): number {
  return (partitions - 0.5) / weight;
}

function fullnessWithOneMore({ partitions, weight }: DraftNode): number {
  return (partitions + 0.5) / weight;
}
