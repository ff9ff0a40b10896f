// Chooses the nodes for reading and writing a partition, and finds those that missed a change.

import type { BlobHash } from '../../../base/digest.js';
import type { NodeStores } from '../peers/node-stores.js';
import { type ClusterMap, throwIfCutOff } from '../placement/cluster-map.js';
import { majority, type Partition, partitionOf } from '../placement/placement.js';
import type { PartitionReplica } from '../placement/stale-marks.js';
import type { Outcomes, Verdict } from './await-quorum.js';
import { tooFew } from './write-outcome.js';

interface ChooseNodesDeps {
  readonly map: ClusterMap;
  readonly nodes: Pick<NodeStores, 'isBackedOff' | 'isFailing'>;
}

export interface ReplicaSetDeps extends ChooseNodesDeps {
  readonly nodes: NodeStores;
}

export function partitionAt(
  { placement }: Pick<ClusterMap, 'placement'>,
  hash: BlobHash,
): { readonly index: number; readonly partition: Partition } {
  const index = partitionOf(placement, hash);
  return { index, partition: placement.partitions[index]! };
}

/** All nodes that may have blobs of the partition, best first: online, not backed off, current, and near. */
export function readersOf({ map, nodes }: ChooseNodesDeps, index: number): string[] {
  const { replicas, joining, leaving } = map.placement.partitions[index]!;
  const cost = (nodeId: string) =>
    map.distance(nodeId) +
    (map.isStale(nodeId, index) || joining.includes(nodeId) ? 4 : 0) +
    (nodes.isBackedOff(nodeId) ? 8 : 0) +
    (map.isUp(nodeId) ? 0 : 16);
  return [...replicas, ...leaving, ...joining].sort((a, b) => cost(a) - cost(b));
}

/** Whether the node is known to have every acknowledged write of the partition. */
export function missesNothing(map: ClusterMap, nodeId: string, index: number): boolean {
  return map.placement.partitions[index]!.replicas.includes(nodeId) && map.isCurrent && !map.isStale(nodeId, index);
}

/** The fewest online, current replicas that any partition has. */
export function currentReplicasMin(map: Pick<ClusterMap, 'placement' | 'isUp' | 'isStale'>): number {
  const countIn = ({ replicas }: Partition, index: number) =>
    replicas.filter((nodeId) => map.isUp(nodeId) && !map.isStale(nodeId, index)).length;
  return map.placement.partitions.reduce(
    (least, partition, index) => Math.min(least, countIn(partition, index)),
    Infinity,
  );
}

export type QuorumView = Pick<ClusterMap, 'placement' | 'isStale' | 'withPreexistingBlobs'>;

/**
 * Whether an acknowledged write could exist only on these nodes. A stale leaving node does not count, because it has
 * nothing that the others lack, unless it has pre-existing blobs.
 */
export function mayHideWrite(map: QuorumView, index: number, nodeIds: readonly string[]): boolean {
  const { replicas, leaving } = map.placement.partitions[index]!;
  const mayHaveMore = (nodeId: string) => !map.isStale(nodeId, index) || map.withPreexistingBlobs.includes(nodeId);
  const holders = nodeIds.filter(
    (nodeId) => replicas.includes(nodeId) || (leaving.includes(nodeId) && mayHaveMore(nodeId)),
  );
  return holders.length >= majority({ replicas });
}

/** The nodes that may have blobs of a partition, in three rounds of queries. */
export interface ReadingOrder {
  /** At most one node. */
  readonly nearest: readonly string[];
  readonly others: readonly string[];
  /** Offline or backed-off nodes, which are queried only if the other responses are inconclusive. */
  readonly away: readonly string[];
}

export function readingOrderOf(deps: ChooseNodesDeps, index: number): ReadingOrder {
  const { map } = deps;
  const { leaving } = map.placement.partitions[index]!;
  // Pre-existing blobs may exist nowhere else.
  const isSkipped = (nodeId: string) =>
    isAway(deps, nodeId) && !(leaving.includes(nodeId) && map.withPreexistingBlobs.includes(nodeId));
  const readers = readersOf(deps, index);
  const [nearest, ...others] = readers.filter((nodeId) => !isSkipped(nodeId));
  return { nearest: nearest === undefined ? [] : [nearest], others, away: readers.filter(isSkipped) };
}

/** The order once the nearest node has not responded in time. It may have the only copy, so one round waits for all. */
export function withSlowNearest({ nearest, others, away }: ReadingOrder): ReadingOrder {
  return { nearest: [], others: [...nearest, ...others, ...away], away: [] };
}

function isAway({ map, nodes }: ChooseNodesDeps, nodeId: string): boolean {
  return !map.isUp(nodeId) || nodes.isBackedOff(nodeId);
}

/** The verdict of a read once there is a quorum: skips the grace period if all pending nodes are offline or backed off. */
export function verdictWithout(deps: ChooseNodesDeps, unresponsive: Iterable<string>): Verdict {
  return [...unresponsive].every((nodeId) => isAway(deps, nodeId)) ? 'over' : 'enough';
}

/** Like `verdictWithout`, for a call that marks the pending nodes stale. */
export function verdictBeforeMarking({ map, nodes }: ChooseNodesDeps, unresponsive: Iterable<string>): Verdict {
  return [...unresponsive].every((nodeId) => !map.isUp(nodeId) || nodes.isFailing(nodeId)) ? 'over' : 'enough';
}

/** The nodes to which a write is sent. A retry skips none. Throws if fewer than `needed` replicas accept writes. */
export function writersOf(
  { map, nodes }: ChooseNodesDeps,
  partition: Partition,
  needed: number,
  isRetry = false,
): string[] {
  throwIfCutOff(map);
  const able = [...partition.replicas, ...partition.joining].filter((nodeId) => map.acceptsWrites(nodeId));
  const replicasAmong = (some: readonly string[]) =>
    some.filter((nodeId) => partition.replicas.includes(nodeId)).length;
  if (replicasAmong(able) < needed) throw tooFew(replicasAmong(able), partition, { needed, map });
  const awake = able.filter((nodeId) => !nodes.isFailing(nodeId));
  return isRetry || replicasAmong(awake) < needed ? able : awake;
}

/** Whether a failed write has skipped replicas, with which a retry may reach a quorum. */
export function hasSkipped(
  { map }: Pick<ChooseNodesDeps, 'map'>,
  { replicas }: Partition,
  { done, failed }: Outcomes<unknown>,
): boolean {
  return replicas.some((nodeId) => !done.has(nodeId) && !failed.has(nodeId) && map.acceptsWrites(nodeId));
}

/** The nodes that should have applied the write or delete but did not, including those that joined meanwhile. */
export function missedBy(
  map: Pick<ClusterMap, 'placement'>,
  hash: BlobHash,
  done: { has(nodeId: string): boolean },
  what: 'write' | 'deletion',
): PartitionReplica[] {
  const { index, partition } = partitionAt(map, hash);
  const members = [...partition.replicas, ...partition.joining, ...(what === 'deletion' ? partition.leaving : [])];
  return members.filter((nodeId) => !done.has(nodeId)).map((nodeId) => ({ nodeId, partition: index }));
}
