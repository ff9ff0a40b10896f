// The next step towards a placement in which every group has its copies, in different zones, and every node its share. Whoever leads
// the cluster takes a step whenever something has changed, and writes what comes out. A step depends on no earlier one, so the next
// leader goes on where this one was.
//
// A step lets nodes join groups, and takes out those that are not needed. Nodes report when they have filled or left a group;
// `placement-events.ts` says what follows from that.

import type { Placement } from './placement.js';
import { type Holder, neighboursOf, PlacementDraft } from './placement-draft.js';
import { canSplit, splitGroups } from './placement-size.js';
import { type PlacementTarget, possibleReplicas } from './placement-target.js';
import { settleGroup, urgencyToReplace } from './settle-partition.js';

/** Answers the same object when there is nothing to do but to wait for nodes. */
export function nextPlacement(placement: Placement, aims: PlacementTarget): Placement {
  const copies = possibleReplicas(aims);
  if (copies === 0) return placement;
  const nodes = new Map(aims.nodes.map((node) => [node.nodeId, node]));
  const groups = placement.groups.map((group, index) =>
    settleGroup(group, { nodes, copies, isBehind: (nodeId) => aims.isBehind(nodeId, index) }),
  );
  const draft = new PlacementDraft(groups, copies, aims);
  if (!addCopies(draft, copies)) {
    spreadOverZones(draft, copies);
    evenOut(draft, copies);
  }
  if (draft.groups.some((group, i) => group !== placement.groups[i])) return { ...placement, groups: draft.groups };
  return canSplit(placement, aims) ? splitGroups(placement) : placement;
}

/** Begins with the groups that have the fewest copies. Answers whether any copies are being made. */
function addCopies(draft: PlacementDraft, copies: number): boolean {
  const lacking = draft.groups
    .map((_, index) => ({ index, urgencies: draft.replicas(index).map(urgencyToReplace) }))
    .filter(({ urgencies }) => urgencies.filter((urgency) => urgency === 0).length < copies)
    .map(({ index, urgencies }) => ({ index, alive: urgencies.filter((urgency) => urgency < 2).length }))
    .sort((a, b) => a.alive - b.alive);
  let areMade = false;
  for (const { index } of lacking) {
    if (!draft.canBeFilled(index)) continue;
    if (!draft.isFilling(index)) {
      const holder = draft.nextFor(index, draft.seats(index).filter(keepsItsPlace));
      if (holder !== undefined) draft.join(index, holder);
    }
    areMade ||= draft.isFilling(index);
  }
  return areMade;
}

/** Moves copies to zones that have fewer of the same group. */
function spreadOverZones(draft: PlacementDraft, copies: number): void {
  const findZones = () => {
    const free = draft.holders.filter((holder) => draft.hasTime(holder) && !draft.isLoaded(holder));
    return [...new Set(free.map(({ zone }) => zone))];
  };
  let zones = findZones();
  for (const index of completeGroups(draft, copies)) {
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

/** Moves groups from the fullest nodes to the emptiest, as long as that makes them more even. */
function evenOut(draft: PlacementDraft, copies: number): void {
  const groups = completeGroups(draft, copies);
  // Where as many nodes of a zone as a group has copies find nothing to take, fuller ones in that zone find nothing either: not all
  // of them can be in the group already.
  const failures = new Map<string, number>();
  const failed = new Set<Holder>();
  for (;;) {
    const fullest = Math.max(...draft.holders.filter(({ use }) => use === 'open').map((holder) => fullness(holder)));
    const takers = draft.holders.filter(
      (holder) =>
        draft.hasTime(holder) &&
        fullnessWithOneMore(holder) < fullest &&
        !failed.has(holder) &&
        (failures.get(holder.zone) ?? 0) < copies,
    );
    if (takers.length === 0) return;
    const taker = takers.reduce((least, holder) =>
      fullnessWithOneMore(holder) < fullnessWithOneMore(least) ? holder : least,
    );
    if (takePartition(draft, groups, taker, fullest)) continue;
    failed.add(taker);
    failures.set(taker.zone, (failures.get(taker.zone) ?? 0) + 1);
  }
}

/** Gives the node a group of the fullest possible other, without bringing copies closer together. */
function takePartition(draft: PlacementDraft, groups: readonly number[], taker: Holder, fullest: number): boolean {
  let best: { readonly index: number; readonly leaver: Holder } | undefined;
  let most = fullnessWithOneMore(taker);
  // From somewhere else for every node, or the newest nodes would get the same groups.
  const start = Math.abs(taker.seed + taker.groups) % groups.length;
  for (let i = 0; i < groups.length && most < fullest; i++) {
    const index = groups[(start + i) % groups.length]!;
    const seats = draft.seats(index);
    for (const leaver of seats) {
      if (leaver.use !== 'open' || fullness(leaver) <= most) continue;
      if (draft.isFilling(index) || draft.isNamed(taker, index)) continue;
      const staying = seats.filter((holder) => holder !== leaver);
      if (neighboursOf(taker, staying) > neighboursOf(leaver, staying)) continue;
      best = { index, leaver };
      most = fullness(leaver);
    }
  }
  if (best !== undefined) draft.join(best.index, taker, best.leaver);
  return best !== undefined;
}

/** Groups that have all their copies, and are not changing. */
function completeGroups(draft: PlacementDraft, copies: number): readonly number[] {
  return [...draft.groups.keys()].filter(
    (index) =>
      !draft.isFilling(index) && draft.seats(index).length === copies && draft.seats(index).every(keepsItsPlace),
  );
}

function keepsItsPlace(holder: Holder): boolean {
  return urgencyToReplace(holder) === 0;
}

/**
 * Groups by weight, where the last one counts half. A group moves if its new node is then less full than its old one was: by that
 * rule, Webster's for sharing out seats, every node comes as close to its share as whole groups allow.
 */
function fullness({ groups, weight }: Holder): number {
  return (groups - 0.5) / weight;
}

function fullnessWithOneMore({ groups, weight }: Holder): number {
  return (groups + 0.5) / weight;
}
