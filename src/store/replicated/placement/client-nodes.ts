// The nodes that must vote in a two-phase delete.

import { CairnError } from '../../../base/errors.js';
import type { ClusterNode } from '../../../cluster/node-rows.js';

/** The capability of a node that reports its clients' holds, and checks the deletion epoch when it commits a root. */
export const supportsTwoPhaseDelete = 'sweeps-parts';

/**
 * Returns the ids of the nodes that may have clients. `members` are the Raft members, which may include servers of
 * release 0.1.0 that are not in `nodes`. Fails with `failed_precondition` if any node lacks the capability, even an
 * offline one, since it may return.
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
      `garbage collection is suspended until all servers run this release: upgrade ${names}`,
    );
  }
  return nodes.filter(({ isOnline }) => isOnline).map(({ nodeId }) => nodeId);
}
