// Removes surplus and unusable nodes from a partition. Like every placement change, it preserves this invariant: each
// acknowledged blob is on a majority of the partition's replicas.

import type { Partition } from './placement.js';
import { type DataNode, takesReplicas } from './placement-target.js';

export interface PartitionTarget {
  readonly nodes: ReadonlyMap<string, Pick<DataNode, 'use' | 'isFull' | 'isSilent'>>;
  /** At least 1. */
  readonly replicationFactor: number;
  /** Whether a joining node has just become a replica, in place of the last one. */
  readonly hasNewReplica: boolean;
  isStale(nodeId: string): boolean;
}

/** Sorts the replicas so that those to be replaced come last. Returns the same object if nothing changes. */
export function settlePartition(partition: Partition, target: PartitionTarget): Partition {
  const { nodes, replicationFactor } = target;
  const rank = (nodeId: string) => urgencyToReplace(nodes.get(nodeId));
  const ordered = [...partition.replicas].sort((a, b) => rank(a) - rank(b));
  const known = ordered.filter((nodeId) => nodes.has(nodeId)).length;
  const replicas = replicasThatStay(ordered, Math.max(1, Math.min(replicationFactor, known)), target);
  const joining = partition.joining.filter(
    (nodeId) => rank(nodeId) === 0 && !(nodes.get(nodeId)!.isFull && canWithdrawJoin(partition, target)),
  );
  const leaving = [
    ...partition.leaving,
    ...partition.joining.filter((nodeId) => !joining.includes(nodeId)),
    ...ordered.filter((nodeId) => !replicas.includes(nodeId)),
  ].filter((nodeId) => nodes.has(nodeId));
  const settled = { replicas, joining, leaving };
  return isSame(settled, partition) ? partition : settled;
}

/**
 * Whether a node whose disk is full may stop joining a partition. It may if the partition has enough replicas, or if
 * another node can join instead. Otherwise the full node continues, since a partial replica is better than none.
 */
function canWithdrawJoin(
  { replicas, joining, leaving }: Partition,
  { nodes, replicationFactor }: PartitionTarget,
): boolean {
  if (replicas.filter((nodeId) => urgencyToReplace(nodes.get(nodeId)) === 0).length >= replicationFactor) return true;
  const named = [...replicas, ...joining, ...leaving];
  return [...nodes].some(([nodeId, node]) => takesReplicas(node) && !named.includes(nodeId));
}

/** 0 for a node that remains a replica. */
export function urgencyToReplace(node: Pick<DataNode, 'use'> | undefined): number {
  if (node === undefined) return 3;
  return { open: 0, kept: 0, draining: 1, excluded: 1, lost: 2 }[node.use];
}

/** A move drops the replica that it was meant to replace. A lower factor drops those that are of least use now. */
function replicasThatStay(replicas: readonly string[], wanted: number, target: PartitionTarget): readonly string[] {
  if (replicas.length <= wanted) return replicas;
  const isMove = target.hasNewReplica && replicas.length === wanted + 1;
  const ordered = isMove ? replicas : replicas.toSorted((a, b) => urgencyToDrop(a, target) - urgencyToDrop(b, target));
  const staying = ordered.slice(0, countThatStays(ordered, wanted, target));
  return replicas.filter((nodeId) => staying.includes(nodeId));
}

/** 0 for a current replica that accepts writes, and is meant to stay. */
function urgencyToDrop(nodeId: string, { nodes, isStale }: PartitionTarget): number {
  const node = nodes.get(nodeId);
  const reasons = [
    isStale(nodeId),
    node?.isFull,
    urgencyToReplace(node) > 0,
    node?.use === 'kept',
    node?.isSilent,
    node?.use === 'lost',
    node === undefined,
  ];
  // Each reason outweighs all that precede it.
  return reasons.reduce((sum, applies, at) => (applies ? sum + 2 ** at : sum), 0);
}

function countThatStays(replicas: readonly string[], wanted: number, { isStale }: PartitionTarget): number {
  const { length } = replicas;
  if (!mustBeCurrent(length, wanted) || !replicas.slice(0, wanted).some(isStale)) return wanted;
  return mustBeCurrent(length, length - 1) ? length : length - 1;
}

/**
 * Whether shrinking from `count` to `left` replicas requires that none of the remaining ones is stale. An even count
 * can always shrink by one: a majority minus that node is still a majority of the rest.
 */
export function mustBeCurrent(count: number, left: number): boolean {
  return left < count && !(count % 2 === 0 && left === count - 1);
}

function isSame(a: Partition, b: Partition): boolean {
  const isEqual = (some: readonly string[], others: readonly string[]) =>
    some.length === others.length && some.every((nodeId, i) => nodeId === others[i]);
  return isEqual(a.replicas, b.replicas) && isEqual(a.joining, b.joining) && isEqual(a.leaving, b.leaving);
}
