// Which nodes have to be asked before parts are deleted.

import { CairnError } from '../../../base/errors.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';

/** A node that says this tells what its clients hold, and stores no root without a look at the epoch. */
export const supportsTwoPhaseDelete = 'sweeps-parts';

/**
 * Names of the nodes that may have clients. `members` names those that keep the metadata, as servers of release 0.1.0 may that are in
 * no other list. `failed_precondition` as long as one of them all knows nothing of sweeps, even if it is away: it may come back.
 */
export function clientNodes(
  nodes: readonly Pick<ClusterNode, 'nodeId' | 'capabilities' | 'isOnline'>[],
  members: readonly string[],
): string[] {
  const ready = new Set(
    nodes.filter((node) => node.capabilities.includes(supportsTwoPhaseDelete)).map(({ nodeId }) => nodeId),
  );
  const old = [...nodes.map(({ nodeId }) => nodeId), ...members].filter((name) => !ready.has(name));
  if (old.length > 0) {
    const names = [...new Set(old)].join(', ');
    throw new CairnError(
      'failed_precondition',
      `parts are collected when all servers run this release: not yet ${names}`,
    );
  }
  return nodes.filter(({ isOnline }) => isOnline).map(({ nodeId }) => nodeId);
}
