// The input of the placement algorithm: the available nodes and the replication factor.

import type { Placement } from './placement.js';

export interface DataNode {
  readonly nodeId: string;
  /** Replicas are placed in different zones where possible. A node with an empty zone counts as a zone of its own. */
  readonly zone: string;
  /** The capacity, positive and in any unit. Not the free space, because every change of a weight moves blobs. */
  readonly weight: number;
  /**
   * - `open`: receives its share.
   * - `kept`: keeps its partitions and receives no more. It is briefly offline, or in maintenance.
   * - `draining`: hands off its partitions, as far as that does not reduce their replica count.
   * - `excluded`: has no data role. It hands off everything, and does not count towards the possible replicas.
   * - `lost`: has been offline for so long that it is replaced. If there is no replacement, it is still expected back.
   */
  readonly use: 'open' | 'kept' | 'draining' | 'excluded' | 'lost';
  /** A full node gives partitions away as its `use` says, but receives none. */
  readonly isFull?: boolean;
  /** Offline, or suspected to be. This decides only which replicas a lower replication factor drops. */
  readonly isSilent?: boolean;
}

/** Whether a backfill on the node can make progress. */
export function takesReplicas({ use, isFull }: Pick<DataNode, 'use' | 'isFull'>): boolean {
  return use === 'open' && !isFull;
}

export interface PlacementTarget {
  /** A node that is missing from this list is permanently gone. */
  readonly nodes: readonly DataNode[];
  /** The effective factor is lower if there are fewer nodes. */
  readonly replicationFactor: number;
  isStale(nodeId: string, partition: number): boolean;
  /** Overrides the `bits` of the placement, which otherwise follow from the number of nodes. */
  readonly bits?: number | undefined;
  /** The maximum number of backfills that are assigned to a node at one time. */
  readonly backfillsPerNodeMax: number;
}

/** Whether any partition is under-replicated, not counting lost replicas. A backfill is then a repair. */
export function needsRepair(
  { partitions }: Placement,
  target: Pick<PlacementTarget, 'nodes' | 'replicationFactor'>,
): boolean {
  const nodes = target.nodes.filter(({ use }) => use !== 'lost');
  const alive = new Set(nodes.map(({ nodeId }) => nodeId));
  const replicationFactor = possibleReplicas({ nodes, replicationFactor: target.replicationFactor });
  return partitions.some(({ replicas }) => replicas.filter((nodeId) => alive.has(nodeId)).length < replicationFactor);
}

/** The effective replication factor. A draining node counts, so that a drain never lowers it. */
export function possibleReplicas({
  nodes,
  replicationFactor,
}: Pick<PlacementTarget, 'nodes' | 'replicationFactor'>): number {
  return Math.min(replicationFactor, nodes.filter(({ use }) => use !== 'excluded').length);
}
