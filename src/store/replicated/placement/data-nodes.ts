// What the state of a node means for the copies that it keeps.

import { limits } from '../../../base/limits.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';
import type { DataNode } from './placement-target.js';

/** A node that says this has blobs from before it was decided where they lie, and takes new ones until then. */
export const holdsBlobs = 'holds-blobs';

/** A node that says this writes a tombstone for each deletion that it coordinates. */
export const writesTombstones = 'writes-tombstones';

/** All nodes, as candidates for copies. Masters keep blobs only where no other node does. `now` is in milliseconds of Unix time. */
export function dataNodes(nodes: readonly ClusterNode[], now: number): DataNode[] {
  const isMeant = ({ roles }: ClusterNode) => roles.includes('datanode');
  const someAreMeant = nodes.some(isMeant);
  return nodes.map((node) => ({
    nodeId: node.nodeId,
    zone: node.zone,
    weight: Math.max(1, node.capacityBytes),
    use: someAreMeant && !isMeant(node) ? 'excluded' : useOf(node, now),
  }));
}

function useOf({ state, isOnline, since }: ClusterNode, now: number): DataNode['use'] {
  if (state === 'maintenance') return 'kept';
  if (!isOnline && now - since >= limits.nodeAwayMillisecondsMax) return 'lost';
  if (state === 'draining') return 'draining';
  return isOnline ? 'open' : 'kept';
}
