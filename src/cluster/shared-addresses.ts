// Finds the nodes that have registered the same address. At most one of them can be reached there reliably.

import type { ClusterNode, NodeDescription } from './node-rows.js';

/** Maps each URL that several of the nodes have to their ids. */
export function sharedAddresses(
  nodes: readonly Pick<NodeDescription, 'nodeId' | 'url'>[],
): ReadonlyMap<string, readonly string[]> {
  const byUrl = new Map<string, string[]>();
  for (const { nodeId, url } of nodes) byUrl.set(url, [...(byUrl.get(url) ?? []), nodeId]);
  return new Map([...byUrl].filter(([, nodeIds]) => nodeIds.length > 1));
}

export type AddressedNode = Pick<ClusterNode, 'nodeId' | 'url' | 'isOnline' | 'since'>;

/** Whether the node and another one use one address. To take over the address of an offline node is not to share it. */
export function sharesAddress(nodes: readonly AddressedNode[], nodeId: string): boolean {
  const node = nodes.find((each) => each.nodeId === nodeId);
  return nodes.some(
    (other) => other !== node && other.url === node?.url && !hasTakenOver(other, node) && !hasTakenOver(node, other),
  );
}

function hasTakenOver(later: AddressedNode, earlier: AddressedNode): boolean {
  return later.isOnline && !earlier.isOnline && later.since > earlier.since;
}
