// The health of a cluster's nodes and replicas, as a function of its placement and of which nodes respond.

import type { Condition } from '../../base/health.js';
import { count } from '../../base/quantities.js';
import type { ClusterNode } from '../../cluster/node-rows.js';
import type { ClusterMap } from '../../store/replicated/placement/cluster-map.js';
import { dataNodes } from '../../store/replicated/placement/data-nodes.js';
import { drainProgress } from '../../store/replicated/placement/drain-progress.js';
import { lostGroups } from '../../store/replicated/placement/lost-partitions.js';
import { majority } from '../../store/replicated/placement/placement.js';

/** What one node knows of its cluster at a moment. */
export interface ClusterView {
  readonly nodes: readonly ClusterNode[];
  /** Undefined unless blobs are replicated over the nodes' disks. */
  readonly map:
    | Pick<ClusterMap, 'placement' | 'placementRevision' | 'isBehind' | 'onChange' | 'withOldBlobs'>
    | undefined;
  /** The replication factor; 1 for a server that has always been alone. */
  readonly replicasWanted: number;
  responds(nodeId: string): boolean;
  /** Whether the node responds, has a disk that takes writes, and is not in maintenance. */
  takesWrites(nodeId: string): boolean;
}

/** A node's name as an argument of a command. */
function word(name: string): string {
  return /^\w[\w.:@-]*$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`;
}

export function nodeConditions(view: ClusterView): Condition[] {
  const { nodes, map, responds } = view;
  return nodes.flatMap(({ nodeId, url, state, isOnline }): Condition[] => {
    const about = { part: 'nodes', state: 'degraded', node: nodeId } as const;
    const name = word(nodeId);
    const found: Condition[] = [];
    const held = partitionsOf(map, nodeId);
    if (!responds(nodeId)) {
      found.push({
        ...about,
        code: isOnline ? 'node_unreachable' : 'node_offline',
        message: isOnline ? `the node does not respond at ${url}` : 'the node is offline',
        advice: `start it; if it or its disk is gone for good, run \`cairn cluster replace ${name}\``,
      });
    }
    if (state === 'maintenance') {
      const advice = `when the maintenance is over, run \`cairn cluster maintenance ${name} off\``;
      found.push({
        ...about,
        code: 'maintenance',
        state: nodes.some((node) => view.takesWrites(node.nodeId)) ? 'degraded' : 'failing',
        message: 'the node is in maintenance, and takes no new blobs',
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
        advice: obstacle === undefined ? advice : `the drain waits: ${obstacle}`,
      });
    } else if (state === 'draining' && responds(nodeId)) {
      const advice = `stop it and run \`cairn cluster replace ${name}\`, or keep it with \`cairn cluster drain ${name} off\``;
      found.push({ ...about, code: 'node_drained', message: 'the node is drained, and holds no replicas', advice });
    }
    return found;
  });
}

/** Voters of the Raft group that no node stands behind. They count towards the majority, and never vote. */
export function voterConditions({ nodes }: ClusterView, voters: readonly string[]): Condition[] {
  const orphans = voters.filter(
    (name, at) => voters.indexOf(name) < at || !nodes.some(({ nodeId }) => nodeId === name),
  );
  return orphans.map((name) => ({
    ...{ part: 'metadata', code: 'orphaned_voter', state: 'degraded' },
    message: `the Raft group has a voter ${name} that is no node of the cluster, so it survives fewer failures`,
    advice: `start it, or remove it with \`cairn cluster leave ${word(name)}\``,
  }));
}

export function replicaConditions({ nodes, map, replicasWanted, takesWrites }: ClusterView): Condition[] {
  if (map === undefined) return [];
  const { groups } = map.placement;
  const known = new Set(nodes.map(({ nodeId }) => nodeId));
  const isKnown = (nodeId: string) => known.has(nodeId);
  const share = (partitions: number) => `${partitions} of ${count(groups.length, 'partition', 'partitions')}`;
  const found: Condition[] = [];
  const add = (condition: Omit<Condition, 'part'>) => found.push({ part: 'replicas', ...condition });

  if (map.placementRevision === 0) {
    const message = 'no node has been chosen yet to hold blobs: writes are refused';
    add({ code: 'no_placement', state: 'failing', message, advice: 'start the other nodes of the cluster' });
    return found;
  }
  const lost = new Set(lostGroups({ map }, isKnown));
  if (lost.size > 0) {
    const message = `${share(lost.size)} may have lost blobs with the nodes that are gone, and refuse writes`;
    const advice = '`cairn cluster accept-loss` estimates the loss, and `cairn cluster accept-loss --yes` resumes';
    add({ code: 'partitions_lost', state: 'failing', message, advice });
  }
  const withoutQuorum = groups.filter(
    (group, index) => !lost.has(index) && group.replicas.filter(takesWrites).length < majority(group),
  );
  if (withoutQuorum.length > 0) {
    const message = `${share(withoutQuorum.length)} have no quorum of replicas, and refuse writes`;
    add({ code: 'no_write_quorum', state: 'failing', message, advice: 'bring back the nodes that are named here' });
  }
  const repairing = groups.filter(
    ({ replicas, joining }, index) =>
      !lost.has(index) && (joining.length > 0 || replicas.some((nodeId) => map.isBehind(nodeId, index))),
  );
  if (repairing.length > 0 || map.withOldBlobs.length > 0) {
    const message = `${repairing.length > 0 ? share(repairing.length) : 'some partitions'} have a replica that lacks blobs`;
    const advice = 'wait: a node that runs and takes writes fetches what it lacks by itself';
    add({ code: 'stale_replicas', state: 'degraded', message, advice });
  }
  const fewest = Math.min(...new Set(groups.map(({ replicas }) => replicas.filter(isKnown).length)));
  if (fewest < replicasWanted) {
    const candidates = nodes.filter(({ roles, state }) => roles.includes('datanode') && state !== 'draining').length;
    const advice =
      candidates >= replicasWanted
        ? 'wait: the other nodes make the missing replicas'
        : `add ${count(replicasWanted - candidates, 'node', 'nodes')}, or accept less redundancy with ` +
          `\`cairn cluster replicas ${Math.max(1, candidates)}\``;
    const message = `some blobs have only ${fewest} of ${replicasWanted} replicas`;
    add({ code: 'too_few_replicas', state: 'degraded', message, advice });
  }
  return found;
}

function drainObstacle({ nodes, map, replicasWanted, responds }: ClusterView, nodeId: string): string | undefined {
  if (map === undefined) return undefined;
  // At the time 0 no node counts as lost yet, which changes nothing about whether it can take blobs.
  const facts = { placement: map.placement, nodes: dataNodes(nodes, 0), replicas: replicasWanted };
  return drainProgress({ nodeId, isOnline: responds(nodeId) }, facts).waitsBecause;
}

function partitionsOf(map: ClusterView['map'], nodeId: string): number {
  const groups = map?.placement.groups ?? [];
  return groups.filter(({ replicas, leaving }) => replicas.includes(nodeId) || leaving.includes(nodeId)).length;
}
