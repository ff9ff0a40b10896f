// What the replicas of a partition say about a blob, as evidence for whether its tombstone still holds. A replica is current if the
// metadata did not mark it as stale just before it was asked: it then has every acknowledged write, and has applied every acknowledged
// deletion.

import type { BlobHash } from '../../../base/digest.js';
import type { NodeStores } from '../peers/node-stores.js';
import { majority, type PlacementGroup } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';

export interface ReplicaSurveyDeps {
  readonly nodes: Pick<NodeStores, 'ask'>;
  readonly behind: Pick<StaleMarks, 'staleSince'>;
}

export interface ReplicaAnswer {
  readonly nodeId: string;
  /** The revision of the metadata since which it is stale; undefined if it is current. */
  readonly staleSince: number | undefined;
  /** A damaged copy counts, although no list shows it. */
  readonly hasCopy: boolean;
}

export type ReplicaState = Omit<ReplicaAnswer, 'hasCopy'>;

/** Reads the metadata, because this node's map may lag. */
export function readStates(
  { behind }: Pick<ReplicaSurveyDeps, 'behind'>,
  group: number,
  nodeIds: readonly string[],
): Promise<ReplicaState[]> {
  return Promise.all(
    nodeIds.map(async (nodeId) => ({ nodeId, staleSince: await behind.staleSince({ nodeId, group }) })),
  );
}

export function isCurrent({ staleSince }: ReplicaState): boolean {
  return staleSince === undefined;
}

/** Fails as the node does. */
export async function askReplica(
  { nodes }: Pick<ReplicaSurveyDeps, 'nodes'>,
  replica: ReplicaState,
  hash: BlobHash,
): Promise<ReplicaAnswer> {
  const handle = await nodes.ask(replica.nodeId, (store) => store.open(hash));
  await handle?.close();
  return { ...replica, hasCopy: handle !== undefined };
}

/** So many replicas lack a blob that the others are no majority. */
export function lackersMin(group: Pick<PlacementGroup, 'replicas'>): number {
  return group.replicas.length - majority(group) + 1;
}

/**
 * What the answers mean for a blob whose tombstone has this revision:
 * - `stored`: it was stored again, or the deletion failed;
 * - `deleted`: no later write can have been acknowledged;
 * - `probably deleted`: the same, on the word of a current replica alone;
 * - `unknown`: only a replica that has not answered can tell.
 */
export function weighTombstone(
  group: Pick<PlacementGroup, 'replicas'>,
  answers: readonly ReplicaAnswer[],
  revision: number,
): 'stored' | 'deleted' | 'probably deleted' | 'unknown' {
  const lackers = answers.filter(({ hasCopy }) => !hasCopy);
  const currentLackersCount = lackers.filter(isCurrent).length;
  // A replica that missed the deletion was marked as stale before the tombstone was last written.
  if (answers.some((answer) => answer.hasCopy && (isCurrent(answer) || answer.staleSince! > revision))) {
    // A current replica then lacks it only if one of the two has gone back in time unnoticed, or a change was interrupted.
    return currentLackersCount >= majority(group) ? 'deleted' : 'stored';
  }
  if (lackers.length >= lackersMin(group)) return 'deleted';
  if (answers.length - lackers.length >= majority(group)) return 'stored';
  return currentLackersCount > 0 ? 'probably deleted' : 'unknown';
}
