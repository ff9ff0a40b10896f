// The progress of a draining node, and what blocks it.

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
  if (kept.length > 0 && staying.length < wanted) {
    const lower = staying.length === 0 ? '' : `, or accept fewer with \`cairn cluster replicas ${staying.length}\``;
    return progress(
      `each blob has ${wanted} replicas, and the other nodes can keep only ${staying.length}. Add a node, ` +
        `or cancel with \`cairn cluster drain ${nodeId} off\`${lower}`,
    );
  }
  const countsFor = (partition: (typeof kept)[number]) =>
    staying.filter(
      ({ nodeId: other, use }) => use === 'open' || (use === 'kept' && partition.replicas.includes(other)),
    );
  if (kept.some((partition) => countsFor(partition).length < wanted)) {
    const names = staying.filter(({ use }) => use !== 'open').map((node) => node.nodeId);
    return progress(`the nodes that have to take its blobs are offline or in maintenance: ${names.join(', ')}`);
  }
  if (isOnline || kept.length > 0) return progress();
  return progress(`${nodeId} is offline: start it, or give it up with \`cairn cluster replace ${nodeId}\``);
}
