// What the replicas of a partition say about a blob, as evidence for whether its tombstone still holds. A replica is current if the
// metadata did not mark it as stale just before it was asked: it then has every acknowledged write, and has applied every acknowledged
// deletion.

import type { BlobHash } from '../base/digest.js';
import type { BehindRows } from './behind-rows.js';
import type { NodeStores } from './node-stores.js';
import { majority, type PlacementGroup } from './placement.js';

export interface ReplicaSurveyParts {
  readonly nodes: Pick<NodeStores, 'ask'>;
  readonly behind: Pick<BehindRows, 'isNoted'>;
}

export interface ReplicaAnswer {
  readonly nodeId: string;
  readonly isCurrent: boolean;
  /** A damaged copy counts, although no list shows it. */
  readonly hasCopy: boolean;
}

/** Those of the nodes that are current. Reads the metadata, because this node's map may lag. */
export async function findCurrent(
  { behind }: Pick<ReplicaSurveyParts, 'behind'>,
  group: number,
  nodeIds: readonly string[],
): Promise<string[]> {
  const areStale = await Promise.all(nodeIds.map((nodeId) => behind.isNoted({ nodeId, group })));
  return nodeIds.filter((_, at) => !areStale[at]);
}

/** Fails as the node does. */
export async function askReplica(
  { nodes }: Pick<ReplicaSurveyParts, 'nodes'>,
  nodeId: string,
  hash: BlobHash,
  current: readonly string[],
): Promise<ReplicaAnswer> {
  const handle = await nodes.ask(nodeId, (store) => store.open(hash));
  await handle?.close();
  return { nodeId, isCurrent: current.includes(nodeId), hasCopy: handle !== undefined };
}

/** So many replicas lack a blob that the others are no majority. */
export function lackersMin(group: Pick<PlacementGroup, 'replicas'>): number {
  return group.replicas.length - majority(group) + 1;
}

/**
 * What the answers mean for a blob that has a tombstone:
 * - `stored`: it was stored again, or the deletion failed;
 * - `deleted`: no later write can have been acknowledged;
 * - `probably deleted`: the same, on the word of a current replica alone;
 * - `unknown`: only a replica that has not answered can tell.
 */
export function weighTombstone(
  group: Pick<PlacementGroup, 'replicas'>,
  answers: readonly ReplicaAnswer[],
): 'stored' | 'deleted' | 'probably deleted' | 'unknown' {
  const lackers = answers.filter(({ hasCopy }) => !hasCopy);
  const currentLackersCount = lackers.filter(({ isCurrent }) => isCurrent).length;
  if (answers.some(({ hasCopy, isCurrent }) => hasCopy && isCurrent)) {
    // Current replicas disagree only if one has gone back in time unnoticed, or a write or a deletion was interrupted.
    return currentLackersCount >= majority(group) ? 'deleted' : 'stored';
  }
  if (lackers.length >= lackersMin(group)) return 'deleted';
  if (answers.length - lackers.length >= majority(group)) return 'stored';
  return currentLackersCount > 0 ? 'probably deleted' : 'unknown';
}
