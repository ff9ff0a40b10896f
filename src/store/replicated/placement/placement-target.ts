// What a placement should come to: which nodes there are for blobs, and how many copies are wanted.

import type { Placement } from './placement.js';

export interface DataNode {
  readonly nodeId: string;
  /** Copies of a blob lie in different zones, as far as there are any. A node with an empty zone stands for itself. */
  readonly zone: string;
  /** Above 0: how much the node can hold, in any unit. Not how much is free: whenever a weight changes, blobs move. */
  readonly weight: number;
  /**
   * - `open`: gets its share.
   * - `kept`: keeps what it has, and gets nothing new. It is away for a moment, or in maintenance.
   * - `draining`: gives everything to others, as far as they can take it without a blob having fewer replicas.
   * - `excluded`: has no data role, so it gives everything to others and does not count as a place for replicas.
   * - `lost`: has been away for so long that others take its place. Where there are no others, it is still expected back.
   */
  readonly use: 'open' | 'kept' | 'draining' | 'excluded' | 'lost';
}

export interface PlacementTarget {
  /** A node that is not among them never comes back. */
  readonly nodes: readonly DataNode[];
  /** How many copies of each blob are wanted, if there are as many nodes. */
  readonly copies: number;
  /** Whether the node may lack blobs of the group. */
  isBehind(nodeId: string, group: number): boolean;
  /** The `bits` of the placement; by default as many as the nodes ask for. */
  readonly bits?: number | undefined;
  /** How many groups a node fills at once. */
  readonly fillsPerNodeMax: number;
}

/** Whether a partition has fewer replicas than it could have, not counting lost ones. Its joining node then repairs it. */
export function needsRepair({ groups }: Placement, aims: Pick<PlacementTarget, 'nodes' | 'copies'>): boolean {
  const nodes = aims.nodes.filter(({ use }) => use !== 'lost');
  const alive = new Set(nodes.map(({ nodeId }) => nodeId));
  const copies = possibleReplicas({ nodes, copies: aims.copies });
  return groups.some(({ replicas }) => replicas.filter((nodeId) => alive.has(nodeId)).length < copies);
}

/** How many copies there can be. A draining node counts, so that a drain never lowers the number. */
export function possibleReplicas({ nodes, copies }: Pick<PlacementTarget, 'nodes' | 'copies'>): number {
  return Math.min(copies, nodes.filter(({ use }) => use !== 'excluded').length);
}
