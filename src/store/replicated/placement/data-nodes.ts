// Translates the node registry into the input of the placement algorithm.

import { type ClusterNode, lacksSpace } from '../../../cluster/node-rows.js';
import type { DataNode } from './placement-target.js';

/** After a node has been down this long, its replicas are rebuilt on other nodes. */
export const nodeDownMillisecondsMax = 15 * 60_000;

/** The capability of a node with pre-existing blobs. It stores blobs locally until there is a placement. */
export const holdsBlobs = 'holds-blobs';

/** Nodes without the datanode role store blobs only if no node has that role. `now` is in milliseconds of Unix time. */
export function dataNodes(nodes: readonly ClusterNode[], now: number): DataNode[] {
  const isDataNode = ({ roles }: ClusterNode) => roles.includes('datanode');
  const hasDataNodes = nodes.some(isDataNode);
  return nodes.map((node) => ({
    nodeId: node.nodeId,
    zone: node.zone,
    weight: Math.max(1, node.capacityBytes),
    use: hasDataNodes && !isDataNode(node) ? 'excluded' : useOf(node, now),
    isFull: node.capabilities.includes(lacksSpace),
    isSilent: !node.isOnline,
  }));
}

function useOf({ state, isOnline, since }: ClusterNode, now: number): DataNode['use'] {
  if (state === 'maintenance') return 'kept';
  if (!isOnline && now - since >= nodeDownMillisecondsMax) return 'lost';
  if (state === 'draining') return 'draining';
  return isOnline ? 'open' : 'kept';
}
