// Finds the nodes that have registered the same address. At most one of them can be reached there reliably.

import type { NodeDescription } from './node-rows.js';

/** Maps each URL that several of the nodes have to their ids. */
export function sharedAddresses(
  nodes: readonly Pick<NodeDescription, 'nodeId' | 'url'>[],
): ReadonlyMap<string, readonly string[]> {
  const byUrl = new Map<string, string[]>();
  for (const { nodeId, url } of nodes) byUrl.set(url, [...(byUrl.get(url) ?? []), nodeId]);
  return new Map([...byUrl].filter(([, nodeIds]) => nodeIds.length > 1));
}
