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
  readonly members: Pick<Members, 'list' | 'requireReplicas'> | undefined;
}

export type Coordinating = Pick<ClusterMember, 'term' | 'compare' | 'reports'>;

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
  const stateFor = async (member: Coordinating): Promise<PlacementState | undefined> => {
    const { term } = member;
    if (term === undefined) return undefined;
    const [reports, members] = await Promise.all([member.reports(term), deps.members?.list()]);
    const registered = placementTargetOf(deps, map);
    if (registered === undefined || !map.isCurrent || awaitsInitialMembers()) return undefined;
    const suspects = new Set(reports.filter(({ isSuspect }) => isSuspect).map(({ nodeId }) => nodeId));
    const names = members && new Set(members.map(({ name }) => name));
    // A node that has left the Raft group cannot return with its directory, although it may still be registered.
    const candidates = registered.nodes
      .filter(({ nodeId }) => names?.has(nodeId) !== false)
      .map((node) => (suspects.has(node.nodeId) ? { ...node, isSilent: true } : node));
    const holders = nodes.list().filter(({ capabilities }) => capabilities.includes(holdsBlobs));
    return {
      row: rows.get(placementKey),
      placement: map.placement,
      reports: map.reports,
      target: { ...registered, nodes: candidates },
      holders: holders.map(({ nodeId }) => nodeId),
    };
  };

  return {
    start(member: Coordinating): void {
      controller = new PlacementController({
        kv,
        tasks,
        state: () => stateFor(member),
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
