// The progress of a rebalancing, and this node's share of the rate that the operator has set for it.

import type { Clock } from '../../base/clock.js';
import type { KvStore } from '../../meta/kv.js';
import { countMoves } from '../../store/replicated/placement/partition-moves.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import { needsRepair } from '../../store/replicated/placement/placement-target.js';
import { RateLimiter } from '../../store/replicated/repair/rate-limiter.js';
import { ReplicaRebalancing } from '../../store/replicated/repair/replica-rebalancing.js';
import type { LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { ClusterStore } from './cluster-store.js';
import type { NodeView } from './follow-nodes.js';
import { placementTargetOf } from './placement-control.js';

export interface ThrottledRebalancingDeps {
  readonly kv: KvStore;
  readonly nodeView: NodeView;
  readonly clock: Clock;
}

export function throttledRebalancing(deps: ThrottledRebalancingDeps, { map, replicated }: ClusterStore<LocalReplica>) {
  const { kv, clock } = deps;
  const { rows, nodes } = deps.nodeView;
  const rebalancing = new ReplicaRebalancing({
    kv,
    rows,
    clock,
    countMoves() {
      const target = placementTargetOf(deps, map);
      return target === undefined || rows.get(placementKey) === undefined ? 0 : countMoves(map.placement, target);
    },
    isHandingOff() {
      const isDraining = (nodeId: string) => nodes.find(nodeId)?.state === 'draining';
      return map.placement.partitions.some(
        ({ replicas, leaving }) => replicas.some(isDraining) || leaving.some((nodeId) => map.isUp(nodeId)),
      );
    },
    blobsPerGroup: async () => (await replicated.usage()).blobs / map.placement.partitions.length,
  });
  const rateLimiter = new RateLimiter(clock, () => {
    const rate = rebalancing.bytesPerSecond;
    const target = rate === undefined ? undefined : placementTargetOf(deps, map);
    // A node that rebuilds a lost replica may have to finish its other moves first, so repair lifts the throttle for
    // all.
    if (rate === undefined || target === undefined || needsRepair(map.placement, target)) return undefined;
    const dataNodesCount = nodes.list().filter(({ isOnline, roles }) => isOnline && roles.includes('datanode')).length;
    return rate / Math.max(1, dataNodesCount);
  });
  return { rebalancing, rateLimiter };
}
