// Surveys the replicas of a blob to decide whether its tombstone still applies. A replica is current if the metadata
// had no stale mark for it just before it was queried. It has then applied every acknowledged write and delete.

import type { BlobHash } from '../../../base/digest.js';
import type { NodeStores } from '../peers/node-stores.js';
import { majority, type Partition } from '../placement/placement.js';
import type { StaleMarks } from '../placement/stale-marks.js';

export interface ReplicaSurveyDeps {
  readonly nodes: Pick<NodeStores, 'call'>;
  readonly staleMarks: Pick<StaleMarks, 'staleSince'>;
}

export interface ReplicaResponse {
  readonly nodeId: string;
  /** The revision of the metadata since which the replica is stale; undefined if it is current. */
  readonly staleSince: number | undefined;
  /** True for a damaged copy too, although listings omit it. */
  readonly hasCopy: boolean;
}

export type ReplicaState = Omit<ReplicaResponse, 'hasCopy'>;

/** Reads the metadata, because this node's map may lag. */
export function readStates(
  { staleMarks }: Pick<ReplicaSurveyDeps, 'staleMarks'>,
  partition: number,
  nodeIds: readonly string[],
): Promise<ReplicaState[]> {
  return Promise.all(
    nodeIds.map(async (nodeId) => ({ nodeId, staleSince: await staleMarks.staleSince({ nodeId, partition }) })),
  );
}

export function isCurrent({ staleSince }: ReplicaState): boolean {
  return staleSince === undefined;
}

/** Rethrows the node's error. */
export async function surveyReplica(
  { nodes }: Pick<ReplicaSurveyDeps, 'nodes'>,
  replica: ReplicaState,
  hash: BlobHash,
): Promise<ReplicaResponse> {
  const handle = await nodes.call(replica.nodeId, (store) => store.open(hash));
  await handle?.close();
  return { ...replica, hasCopy: handle !== undefined };
}

/** The number of replicas that must lack a blob for the others to be less than a majority. */
export function lackingCountMin(partition: Pick<Partition, 'replicas'>): number {
  return partition.replicas.length - majority(partition) + 1;
}

/**
 * Interprets the responses for a blob whose tombstone has this revision:
 * - `stored`: the blob was written again, or the delete failed;
 * - `deleted`: no later write can have been acknowledged;
 * - `probably deleted`: the same, but on the evidence of a current replica alone;
 * - `unknown`: only a replica that has not responded can decide it.
 *
 * `trustedNodeId` is a replica whose copy counts as proof of a later write.
 */
export function weighTombstone(
  partition: Pick<Partition, 'replicas'>,
  responses: readonly ReplicaResponse[],
  revision: number,
  trustedNodeId?: string,
): 'stored' | 'deleted' | 'probably deleted' | 'unknown' {
  const lacking = responses.filter(({ hasCopy }) => !hasCopy);
  const currentLackingCount = lacking.filter(isCurrent).length;
  // A replica that missed the delete was marked stale before the tombstone was last written.
  const holders = responses.filter(
    (response) => response.hasCopy && (isCurrent(response) || response.staleSince! > revision),
  );
  if (holders.some(({ nodeId }) => nodeId === trustedNodeId)) return 'stored';
  if (holders.length > 0) {
    // A current replica can then lack the blob only after an undetected rollback, a late or interrupted change, or a
    // write that another node acknowledged in its place.
    return currentLackingCount >= majority(partition) ? 'deleted' : 'stored';
  }
  if (lacking.length >= lackingCountMin(partition)) return 'deleted';
  if (responses.length - lacking.length >= majority(partition)) return 'stored';
  return currentLackingCount > 0 ? 'probably deleted' : 'unknown';
}
