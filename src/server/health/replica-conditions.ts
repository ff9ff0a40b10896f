// The health of a cluster's nodes and replicas, as a function of its placement and of which nodes respond.

import type { Condition } from '../../base/monitoring/health.js';
import { count } from '../../base/text/quantities.js';
import { shellWord } from '../../base/text/shell-word.js';
import { type ClusterNode, lacksSpace } from '../../cluster/node-rows.js';
import { sharedAddresses, sharesAddress } from '../../cluster/shared-addresses.js';
import type { ClusterMap } from '../../store/replicated/placement/cluster-map.js';
import { dataNodes } from '../../store/replicated/placement/data-nodes.js';
import { drainProgress } from '../../store/replicated/placement/drain-progress.js';
import { lostPartitions } from '../../store/replicated/placement/lost-partitions.js';
import { majority } from '../../store/replicated/placement/placement.js';
import type { LinkBetween } from './broken-links.js';

/** One node's current view of its cluster. */
export interface ClusterView {
  readonly nodes: readonly ClusterNode[];
  /** Undefined unless blobs are replicated over the nodes' disks. */
  readonly map:
    | Pick<ClusterMap, 'placement' | 'placementRevision' | 'isStale' | 'onChange' | 'withPreexistingBlobs'>
    | undefined;
  /** The replication factor; 1 for a server that has never had peers. */
  readonly replicationFactor: number;
  /** Whether a node that has stopped leaves the list by itself. */
  readonly areStateless?: boolean | undefined;
  readonly coordinatorId?: string | undefined;
  readonly brokenLinks: readonly LinkBetween[];
  responds(nodeId: string): boolean;
  /** Whether the node is no longer a member of the Raft group. */
  hasLeft?(nodeId: string): boolean;
  /** What would fail without the node. */
  stopObstacles?(nodeId: string): readonly string[];
  /** Whether a node that is offline has responded nevertheless. */
  runs?(nodeId: string): boolean;
  /** Whether the node responds, has a writable disk, and is not in maintenance. */
  acceptsWrites(nodeId: string): boolean;
}

export const addressAdvice =
  "restart each node with a --listen or --advertise that leads only to it, and pass a load balancer's address as --client-advertise; if a new node has taken the address of one that is gone, remove the old one";

export function addressConditions({ nodes }: ClusterView): Condition[] {
  return [...sharedAddresses(nodes)].map(([url, nodeIds]) => ({
    part: 'nodes',
    code: 'shared_address',
    state: 'degraded',
    message: `the nodes ${nodeIds.join(', ')} have the same address ${url}, so a call for one may reach another`,
    advice: addressAdvice,
  }));
}

export function nodeConditions(view: ClusterView): Condition[] {
  const { nodes, map, responds } = view;
  return nodes.flatMap(({ nodeId, url, state, isOnline }): Condition[] => {
    const about = { part: 'nodes', state: 'degraded', node: nodeId } as const;
    const name = shellWord(nodeId);
    const found: Condition[] = [];
    const held = partitionsOf(map, nodeId);
    if (!responds(nodeId) && view.runs?.(nodeId)) {
      const coordinator = nodes.find((node) => node.nodeId === view.coordinatorId);
      const target = coordinator ? `the coordinator ${coordinator.nodeId} at ${coordinator.url}` : 'the coordinator';
      found.push({
        ...about,
        code: 'node_offline',
        message: `the node is running, but counts as offline, because ${target} gets no heartbeats from it`,
        advice: `fix the node's other conditions; if it has none, check the network from ${nodeId} to the coordinator`,
      });
    } else if (!responds(nodeId)) {
      found.push({
        ...about,
        code: isOnline ? 'node_unreachable' : 'node_offline',
        message: isOnline ? `the node does not respond at ${url}` : 'the node is offline',
        advice:
          isOnline && sharesAddress(nodes, nodeId)
            ? addressAdvice
            : view.areStateless
              ? 'if it has stopped, wait: it leaves the list within a minute; otherwise check its --advertise and the network'
              : `start it, or check the network to it if it is running; if the node or its disk is permanently lost, run \`cairn cluster replace ${name}\` before you add another node`,
      });
    }
    if (state === 'maintenance') {
      const advice = `when the maintenance is over, run \`cairn cluster maintenance ${name} off\``;
      found.push({
        ...about,
        code: 'maintenance',
        state: nodes.some((node) => view.acceptsWrites(node.nodeId)) ? 'degraded' : 'failing',
        message: 'the node is in maintenance, and accepts no new blobs',
        advice,
      });
    } else if (state === 'draining' && held > 0) {
      const message = `the node is draining, and still holds ${count(held, 'partition', 'partitions')}`;
      const obstacle = drainObstacle(view, nodeId);
      const advice = `wait: \`cairn cluster drain ${name} on --wait\` returns when it is empty`;
      found.push({
        ...about,
        code: 'node_draining',
        message,
        advice: obstacle === undefined ? advice : `the drain is blocked: ${obstacle}`,
      });
    } else if (state === 'draining' && responds(nodeId)) {
      const obstacles = view.stopObstacles?.(nodeId) ?? [];
      const advice =
        obstacles.length > 0
          ? `do not stop it yet: ${obstacles.join('; ')}`
          : `stop it and run \`cairn cluster replace ${name}\`, or keep it with \`cairn cluster drain ${name} off\``;
      found.push({ ...about, code: 'node_drained', message: 'the node is drained, and holds no replicas', advice });
    }
    return found;
  });
}

/** Reports Raft voters that have no node. They raise the size of a majority, but never vote. */
export function voterConditions({ nodes }: ClusterView, voters: readonly string[]): Condition[] {
  const orphans = voters.filter(
    (name, at) => voters.indexOf(name) < at || !nodes.some(({ nodeId }) => nodeId === name),
  );
  return orphans.map((name) => ({
    part: 'metadata',
    code: 'orphaned_voter',
    state: 'degraded',
    message: `the Raft voter ${name} is not a node of the cluster, so the group tolerates fewer failures`,
    advice: `start it, or remove it with \`cairn cluster leave ${shellWord(name)}\``,
  }));
}

export function replicaConditions({
  nodes,
  map,
  replicationFactor,
  brokenLinks,
  responds,
  acceptsWrites,
  hasLeft,
}: ClusterView): Condition[] {
  if (map === undefined) return [];
  const { partitions } = map.placement;
  const known = new Set(nodes.map(({ nodeId }) => nodeId));
  const isKnown = (nodeId: string) => known.has(nodeId);
  const share = (affected: number) => `${affected} of ${count(partitions.length, 'partition', 'partitions')}`;
  const found: Condition[] = [];
  const add = (condition: Omit<Condition, 'part'>) => found.push({ part: 'replicas', ...condition });

  if (map.placementRevision === 0) {
    const message = 'no partition has been assigned to a node yet: writes are refused';
    add({ code: 'no_placement', state: 'failing', message, advice: 'start the other nodes of the cluster' });
    return found;
  }
  const lost = new Set(lostPartitions({ map }, isKnown));
  if (lost.size > 0) {
    const message = `${share(lost.size)} may have lost blobs with the removed nodes, and refuse writes`;
    const advice =
      '`cairn cluster accept-loss` estimates the loss, and `cairn cluster accept-loss --yes` resumes writes';
    add({ code: 'partitions_lost', state: 'failing', message, advice });
  }
  const withoutQuorum = partitions.filter(
    (partition, index) => !lost.has(index) && partition.replicas.filter(acceptsWrites).length < majority(partition),
  );
  if (withoutQuorum.length > 0) {
    const message = `${share(withoutQuorum.length)} have no quorum of replicas, and refuse writes`;
    add({ code: 'no_write_quorum', state: 'failing', message, advice: 'bring back the nodes that this report names' });
  }
  const full = nodes
    .filter(({ capabilities }) => capabilities.includes(lacksSpace))
    .map(({ nodeId }) => nodeId)
    .filter(responds);
  const makeSpace = `free space on ${full.join(', ')}, or add a node; the replicas then recover automatically`;
  const repairing = partitions.filter(
    ({ replicas, joining }, index) =>
      !lost.has(index) && (joining.length > 0 || replicas.some((nodeId) => map.isStale(nodeId, index))),
  );
  if (repairing.length > 0 || map.withPreexistingBlobs.length > 0) {
    const message = `${repairing.length > 0 ? share(repairing.length) : 'some partitions'} have a replica that lacks blobs`;
    const withSpace = brokenLinks.some(({ isPeerPort }) => !isPeerPort)
      ? 'repair the links that this report names; the replicas then recover automatically'
      : 'wait: a running, writable node fetches its missing blobs automatically';
    const advice = full.length > 0 ? makeSpace : withSpace;
    add({ code: 'stale_replicas', state: 'degraded', message, advice });
  }
  const fewest = Math.min(...new Set(partitions.map(({ replicas }) => replicas.filter(isKnown).length)));
  if (fewest < replicationFactor) {
    const candidates = nodes.filter(
      ({ nodeId, roles, state }) => roles.includes('datanode') && state !== 'draining' && !hasLeft?.(nodeId),
    ).length;
    const whenEnough =
      candidates - full.length < replicationFactor ? makeSpace : 'wait: the other nodes create the missing replicas';
    const advice =
      candidates >= replicationFactor
        ? whenEnough
        : `add ${count(replicationFactor - candidates, 'node', 'nodes')}, or accept less redundancy with ` +
          `\`cairn cluster replicas ${Math.max(1, candidates)}\``;
    const message = `some blobs have only ${fewest} of ${replicationFactor} replicas`;
    add({ code: 'too_few_replicas', state: 'degraded', message, advice });
  }
  return found;
}

function drainObstacle({ nodes, map, replicationFactor, responds }: ClusterView, nodeId: string): string | undefined {
  if (map === undefined) return undefined;
  // At time 0 no node counts as lost yet, which does not affect whether it can accept blobs.
  const facts = { placement: map.placement, nodes: dataNodes(nodes, 0), replicas: replicationFactor };
  return drainProgress({ nodeId, isOnline: responds(nodeId) }, facts).waitsBecause;
}

export function partitionsOf(map: ClusterView['map'], nodeId: string): number {
  const partitions = map?.placement.partitions ?? [];
  return partitions.filter(({ replicas, leaving }) => replicas.includes(nodeId) || leaving.includes(nodeId)).length;
}
