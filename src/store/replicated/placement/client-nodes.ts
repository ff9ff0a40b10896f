// The nodes that must vote in a two-phase delete.

import { CairnError } from '../../../base/errors.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';

/**
 * Returns the ids of the nodes that may have clients. `members` are the Raft members. Fails with `failed_precondition`
 * while one of them is not in `nodes`: it may have clients, and cannot be asked.
 */
export function clientNodes(
  nodes: readonly Pick<ClusterNode, 'nodeId' | 'isOnline'>[],
  members: readonly string[],
): string[] {
  const names = members.filter((name) => !nodes.some(({ nodeId }) => nodeId === name)).join(', ');
  if (names !== '') {
    const message = `garbage collection is suspended until all Raft members have registered: start or remove ${names}`;
    throw new CairnError('failed_precondition', message);
  }
  return nodes.filter(({ isOnline }) => isOnline).map(({ nodeId }) => nodeId);
}
