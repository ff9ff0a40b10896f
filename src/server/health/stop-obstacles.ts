// Decides whether a node can be stopped safely: afterwards every blob must still be readable, and every write must
// still reach a quorum. `ok-to-stop`, the end of a drain and `status` all give this answer. A removal from the Raft
// group is permanent, and has the narrower check below.

import { count } from '../../base/text/quantities.js';
import { shellWord } from '../../base/text/shell-word.js';
import { sharedAddresses } from '../../cluster/shared-addresses.js';
import { lostPartitions } from '../../store/replicated/placement/lost-partitions.js';
import { majority, type Partition } from '../../store/replicated/placement/placement.js';
import { type ClusterView, partitionsOf } from './replica-conditions.js';

export interface StopView extends ClusterView {
  /** The voters of the Raft group; undefined with other engines. */
  readonly voters: readonly string[] | undefined;
  /** Whether all nodes serve the blobs of one bucket. */
  readonly isOnBucket: boolean;
  /** Whether the node responds, and its metadata is healthy. */
  votes(nodeId: string): boolean;
}

const names = (nodeIds: Iterable<string>) => [...new Set(nodeIds)].sort().join(', ');

/** Describes what would fail without the node. Empty if it is safe to stop. */
export function stopObstacles(view: StopView, nodeId: string): string[] {
  const { nodes, map, voters, isOnBucket, acceptsWrites, votes } = view;
  const isOther = (name: string) => name !== nodeId;
  if (nodes.length === 1) return [`${nodeId} is the only server`];
  const obstacles: string[] = [];

  if (voters?.includes(nodeId) && new Set(voters.filter(isOther).filter(votes)).size <= voters.length / 2) {
    const unavailable = voters.filter(isOther).filter((name) => !votes(name));
    const cause = unavailable.length > 0 ? `unavailable: ${names(unavailable)}` : `it has only ${voters.length} voters`;
    const isDrained =
      nodes.some((node) => node.nodeId === nodeId && node.state === 'draining') && partitionsOf(map, nodeId) === 0;
    const remedy =
      isDrained && unavailable.length === 0 ? `: first run \`cairn cluster leave ${shellWord(nodeId)}\`` : '';
    obstacles.push(`the Raft group would lose its majority (${cause})${remedy}`);
  }
  // The node may be what connects the others. On a bucket, only Raft needs their links.
  if (!isOnBucket || voters?.includes(nodeId)) {
    const cut = view.brokenLinks.filter(({ from, to }) => isOther(from) && isOther(to));
    obstacles.push(...new Set(cut.map(({ from, to }) => `${from} cannot reach ${to}`)));
  }
  if (isOnBucket) {
    if (!nodes.some((node) => isOther(node.nodeId) && acceptsWrites(node.nodeId))) {
      obstacles.push('no other server is ready');
    }
    return obstacles;
  }
  if (map === undefined || map.withPreexistingBlobs.includes(nodeId)) {
    return [...obstacles, `${nodeId} may have blobs that no other node has`];
  }
  // A node that is not stale may still lack blobs: see `replicasOfSharedAddress`.
  for (const [url, nodeIds] of sharedAddresses(nodes.filter(({ isOnline }) => isOnline))) {
    obstacles.push(`${names(nodeIds)} have the same address ${url}, so their replicas may be missing`);
  }
  const unfit: string[] = [];
  const atRisk = map.placement.partitions.filter((partition, index) => {
    if (!partition.replicas.includes(nodeId) && !partition.leaving.includes(nodeId)) return false;
    const isFit = (name: string) => acceptsWrites(name) && !map.isStale(name, index);
    const others = partition.replicas.filter(isOther);
    if (others.filter(isFit).length >= majority(partition)) return false;
    unfit.push(...others.filter((name) => !isFit(name)));
    return true;
  });
  if (atRisk.length > 0) {
    const cause = unfit.length > 0 ? `unavailable or stale: ${names(unfit)}` : 'they have too few replicas';
    obstacles.push(
      `${count(atRisk.length, 'partition', 'partitions')} would have no quorum of current replicas (${cause})`,
    );
  }
  return obstacles;
}

/**
 * Describes why a member must not be removed from the Raft group: the group would stop, or blobs would be lost. The blobs of a
 * member that has failed may be lost already, so they do not count. Nor do the replicas on nodes that have left or are silent.
 */
export function removalObstacle(view: StopView, nodeId: string): string | undefined {
  const { nodes, map, voters = [], replicationFactor, responds, votes } = view;
  // The group itself refuses to remove its last voter.
  if (voters.length === 1 && voters[0] === nodeId) return undefined;
  const remaining = voters.includes(nodeId) ? voters.toSpliced(voters.indexOf(nodeId), 1) : voters;
  const unavailable = remaining.filter((name) => !votes(name));
  if (remaining !== voters && 2 * unavailable.length >= remaining.length)
    return `the remaining voters would have no majority: first start or replace ${unavailable.join(', ')}`;
  // A duplicate of its name stays a member.
  if (map === undefined || !responds(nodeId) || view.hasLeft?.(nodeId) || remaining.includes(nodeId)) return undefined;
  if (map.withPreexistingBlobs.includes(nodeId))
    return 'it may have blobs that no other node has yet: wait until `cairn status` is well';
  const members = new Set(nodes.map((node) => node.nodeId).filter((name) => name !== nodeId && !view.hasLeft?.(name)));
  const lost = new Set(lostPartitions({ map }, (name) => members.has(name) && responds(name)));
  // With a factor of 1, the coordinator may be about to drop the other replicas.
  const isSingle = ({ replicas }: Partition) => replicas.length === 1 || replicationFactor === 1;
  const atRisk = map.placement.partitions.filter(
    (partition, index) =>
      [...partition.replicas, ...partition.leaving].includes(nodeId) && (isSingle(partition) || lost.has(index)),
  );
  if (atRisk.length === 0) return undefined;
  const othersIn = ({ replicas }: Partition) => replicas.filter((name) => members.has(name));
  if (atRisk.some((partition) => isSingle(partition) || othersIn(partition).length === 0)) {
    if (replicationFactor !== 1 && members.size > 0 && nodes.some((node) => view.hasLeft?.(node.nodeId)))
      return 'it has the only replica of some blobs: wait until the other nodes have rebuilt those of the nodes that have left';
    // A drain would wait for the nodes that have left.
    const steps = nodes
      .filter((node) => view.hasLeft?.(node.nodeId))
      .map((node) => `stop ${node.nodeId}, run \`cairn cluster replace ${shellWord(node.nodeId)}\`, and then `);
    return `it has the only replica of some blobs: first ${steps.join('')}run \`cairn cluster drain ${shellWord(nodeId)} on --wait\``;
  }
  const silent = atRisk.flatMap(othersIn).filter((name) => !responds(name));
  const remedy = silent.length > 0 ? `first start ${names(silent)}` : 'wait until the other replicas have caught up';
  return `it has the only current replica of some blobs that is available: ${remedy}`;
}
