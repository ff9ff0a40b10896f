// Maintenance mode in any thread. The main thread copies the state from the node registry into shared memory.

import { CairnError } from '../../base/errors.js';
import type { Nodes } from '../../cluster/nodes.js';
import type { SharedNumbers } from './shared-numbers.js';

/** The bits of `SharedNumbers.maintenance`. */
const [thisNode, allNodes] = [1, 2];

/** Returns a function that stops following the registry. */
export function followMaintenance(numbers: SharedNumbers, nodes: Nodes, nodeId: string): () => void {
  const copy = () => {
    const state = (nodes.isInMaintenance(nodeId) ? thisNode : 0) | (nodes.areAllInMaintenance() ? allNodes : 0);
    Atomics.store(numbers.maintenance, 0, state);
  };
  copy();
  return nodes.onChange(copy);
}

/**
 * The returned function throws `no_node` during maintenance. With replicas, the other nodes take over this node's writes as long
 * as any of them can.
 */
export function maintenanceGuard(numbers: Pick<SharedNumbers, 'maintenance' | 'isReplicated'>): () => void {
  return () => {
    const state = Atomics.load(numbers.maintenance, 0);
    if (Atomics.load(numbers.isReplicated, 0) !== 0) {
      if (state & allNodes) throw new CairnError('no_node', 'all nodes are in maintenance and accept no writes');
    } else if (state & thisNode) throw new CairnError('no_node', 'the node is in maintenance and accepts no writes');
  };
}
