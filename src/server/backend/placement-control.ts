// Runs the placement controller on this node's view of the cluster. It acts only while this node is the coordinator.

import type { ClusterMember } from '../../cluster/cluster-member.js';
import { settingsIn } from '../../cluster/settings.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import { dataNodes, holdsBlobs } from '../../store/replicated/placement/data-nodes.js';
import type { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import { PlacementController, type PlacementState } from '../../store/replicated/placement/placement-controller.js';
import type { PlacementTarget } from '../../store/replicated/placement/placement-target.js';
import type { ReplicaRebalancing } from '../../store/replicated/repair/replica-rebalancing.js';
import type { ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import type { NodeView } from './follow-nodes.js';

/** Partitions queued for backfill on one node, so that it never idles waiting for a placement update. */
const backfillsAssignedCountMax = 24;
/** How long a new cluster's first placement waits for all initial members. */
const bootstrapMillisecondsMax = 10_000;

export interface PlacementControlDeps extends Pick<MainRuntime, 'clock' | 'tasks'> {
  readonly config: Pick<ServerConfig, 'raft'>;
  readonly kv: KvStore;
  readonly nodeView: NodeView;
  readonly members: Pick<Members, 'requireReplicas'> | undefined;
}

export function placementControl(deps: PlacementControlDeps, map: FollowedMap, rebalancing: ReplicaRebalancing) {
  const { config, tasks, clock, kv } = deps;
  const { rows, nodes } = deps.nodeView;
  const openedAt = clock.monotonic();
  /** Whether initial members have yet to register. Waiting for them lets the first placement cover all of them. */
  const awaitsInitialMembers = () =>
    rows.get(placementKey) === undefined &&
    nodes.list().length < config.raft.initialMembers.length &&
    clock.monotonic() - openedAt < bootstrapMillisecondsMax;

  let controller: PlacementController | undefined;
  const stateFor = (term: number | undefined): PlacementState | undefined => {
    const target = placementTargetOf(deps, map);
    if (term === undefined || target === undefined || !map.isCurrent || awaitsInitialMembers()) return undefined;
    const holders = nodes.list().filter(({ capabilities }) => capabilities.includes(holdsBlobs));
    return {
      row: rows.get(placementKey),
      placement: map.placement,
      reports: map.reports,
      target,
      holders: holders.map(({ nodeId }) => nodeId),
    };
  };

  return {
    start(member: Pick<ClusterMember, 'term' | 'compare'>): void {
      controller = new PlacementController({
        kv,
        tasks,
        state: () => stateFor(member.term),
        compare: () => member.compare(),
        beginsPlacing: async () => deps.members?.requireReplicas(),
      });
      map.onChange(() => {
        controller?.reconcile();
        // If this fails, the next change of the map retries it.
        if (member.term !== undefined) rebalancing.endIfDone().catch(() => {});
      });
      controller.reconcile();
    },
    close: () => controller?.close(),
  };
}

/** Undefined while the cluster has no settings, or no node that accepts replicas. */
export function placementTargetOf(
  { nodeView: { rows, nodes }, clock }: Pick<PlacementControlDeps, 'nodeView' | 'clock'>,
  map: FollowedMap,
): PlacementTarget | undefined {
  const settings = settingsIn(rows);
  const candidates = dataNodes(nodes.list(), clock.now());
  if (settings === undefined || !candidates.some(({ use }) => use === 'open')) return undefined;
  return {
    nodes: candidates,
    replicationFactor: settings.replicas,
    isStale: (nodeId, partition) => map.isStale(nodeId, partition),
    backfillsPerNodeMax: backfillsAssignedCountMax,
  };
}
