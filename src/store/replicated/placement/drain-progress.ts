// The progress of a draining node, and what blocks it.

import { count } from '../../../base/text/quantities.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';
import type { Placement } from './placement.js';
import type { DataNode } from './placement-target.js';

export interface DrainProgress {
  /** Partitions that still name the node. At 0 the node is empty, and can be stopped. */
  readonly partitionsLeft: number;
  /** Set while the drain cannot finish without an operator: the cause and the remedy. */
  readonly waitsBecause: string | undefined;
}

export interface DrainFacts {
  readonly placement: Placement;
  readonly nodes: readonly DataNode[];
  readonly replicas: number;
}

export function drainProgress(
  { nodeId, isOnline }: Pick<ClusterNode, 'nodeId' | 'isOnline'>,
  { placement, nodes, replicas }: DrainFacts,
): DrainProgress {
  const left = placement.partitions.filter((partition) =>
    [...partition.replicas, ...partition.joining, ...partition.leaving].includes(nodeId),
  );
  const progress = (waitsBecause?: string) => ({ partitionsLeft: left.length, waitsBecause });
  if (left.length === 0) return progress();
  const others = nodes.filter((node) => node.nodeId !== nodeId && node.use !== 'excluded');
  const staying = others.filter(({ use }) => use !== 'draining');
  const wanted = Math.min(replicas, others.length + 1);
  const kept = left.filter((partition) => partition.replicas.includes(nodeId));
  const unavailable = staying.filter(({ use }) => use !== 'open').map((node) => node.nodeId);
  if (kept.length > 0 && staying.length < wanted) {
    // A lower factor would drop the replicas of a node that is away, and the drain would still wait for it.
    const first = unavailable.length > 0 ? `bring back ${unavailable.join(', ')} and only then ` : '';
    const lower =
      staying.length === 0 ? '' : `, or ${first}accept fewer with \`cairn cluster replicas ${staying.length}\``;
    const room =
      staying.length === 0 ? 'no other node can keep any' : `the other nodes can keep only ${staying.length}`;
    return progress(
      `each blob has ${count(wanted, 'replica', 'replicas')}, and ${room}. Add a node, ` +
        `or cancel with \`cairn cluster drain ${nodeId} off\`${lower}`,
    );
  }
  const countsFor = (partition: (typeof kept)[number]) =>
    staying.filter(
      ({ nodeId: other, use }) => use === 'open' || (use === 'kept' && partition.replicas.includes(other)),
    );
  if (kept.some((partition) => countsFor(partition).length < wanted)) {
    return progress(`the nodes that have to take its blobs are offline or in maintenance: ${unavailable.join(', ')}`);
  }
  if (isOnline || kept.length > 0) return progress();
  return progress(`${nodeId} is offline: start it, or give it up with \`cairn cluster replace ${nodeId}\``);
}
