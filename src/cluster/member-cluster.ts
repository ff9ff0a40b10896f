// Implements `Cluster` on a member node. Any node can serve any query or command.

import type { BlobHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type {
  Cluster,
  ClusterInfo,
  NodeInfo,
  RebalanceInfo,
  RebalanceStrategy,
  RecoveryPriority,
  RecoveryTask,
} from './cluster.js';
import type { ClusterMember, KnownNode } from './cluster-member.js';
import type { NodeStats } from './heartbeats.js';
import type { Nodes } from './nodes.js';
import type { Rebalancing } from './rebalancing.js';
import type { Recovery } from './recovery.js';
import type { Tasks } from './tasks.js';

export interface MemberClusterDeps {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly nodes: Nodes;
  readonly member: Pick<ClusterMember, 'known' | 'close'>;
  readonly recovery: Pick<Recovery, 'start' | 'find' | 'close'>;
  readonly tasks: Pick<Tasks, 'find' | 'close'>;
  readonly rebalancing: Rebalancing;
  /** Undefined if blobs are not replicated. */
  readonly replicaInfo?: Pick<Cluster, 'replicasMin' | 'replicasOf'> | undefined;
  readonly stats: () => Promise<NodeStats>;
  /** The number of chunks in all files, counting each occurrence. */
  readonly chunkCount: () => Promise<number>;
}

export class MemberCluster implements Cluster {
  constructor(private readonly deps: MemberClusterDeps) {}

  async info(): Promise<ClusterInfo> {
    const { clusterId, nodeId, member, stats, chunkCount } = this.deps;
    const [known, localStats] = await Promise.all([member.known(), stats()]);
    const nodes = known.map((node) => nodeInfo(node, node.nodeId === nodeId ? localStats : node.heartbeat?.stats));
    const [alone] = nodes;
    return {
      clusterId,
      // A single node has every chunk, so it can report chunks instead of all blobs.
      nodes: alone !== undefined && nodes.length === 1 ? [{ ...alone, chunkCount: await chunkCount() }] : nodes,
    };
  }

  async setMaintenance(nodeId: string, maintenance: boolean): Promise<NodeInfo> {
    await this.deps.nodes.setMaintenance(nodeId, maintenance);
    return (await this.info()).nodes.find((node) => node.nodeId === nodeId)!;
  }

  recover(chunks: readonly BlobHash[], priority: RecoveryPriority): Promise<RecoveryTask> {
    return this.deps.recovery.start(chunks, priority);
  }

  recoveryTask(taskId: string): RecoveryTask {
    const { nodeId, nodes, recovery, tasks } = this.deps;
    const task = tasks.find(taskId);
    if (task?.recovery === undefined || task.nodeId === nodeId) return recovery.find(taskId);
    if (task.phase !== 'completed' && !nodes.find(task.nodeId)?.isOnline) {
      throw new CairnError(
        'not_found',
        `${task.nodeId} went offline before it finished this task: start the task again`,
      );
    }
    const { phase, done, total, startedAt } = task;
    return {
      ...task.recovery,
      taskId,
      state: phase,
      startedAt,
      totalChunks: total,
      verifiedChunks: done - task.recovery.lostChunks.length,
    };
  }

  rebalance(strategy: RebalanceStrategy, maxBytesPerSecond: number | undefined): Promise<RebalanceInfo> {
    return this.deps.rebalancing.start(strategy, maxBytesPerSecond);
  }

  rebalanceInfo(): RebalanceInfo {
    return this.deps.rebalancing.info();
  }

  replicasMin(): number {
    return this.deps.replicaInfo?.replicasMin() ?? 1;
  }

  replicasOf(blob: BlobHash): readonly string[] {
    return this.deps.replicaInfo?.replicasOf(blob) ?? [this.deps.nodeId];
  }

  async close(): Promise<void> {
    await this.deps.recovery.close();
    await this.deps.tasks.close();
    await this.deps.member.close();
  }
}

function nodeInfo(node: KnownNode, stats: NodeStats | undefined): NodeInfo {
  const capacityBytes = stats?.capacityBytes ?? node.capacityBytes;
  const usedBytes = stats?.usedBytes ?? 0;
  return {
    nodeId: node.nodeId,
    address: new URL(node.url).host,
    roles: node.roles,
    state: node.state,
    capacityBytes,
    usedBytes,
    availableBytes: capacityBytes - usedBytes,
    chunkCount: stats?.blobCount ?? 0,
    lastHeartbeat: node.heartbeat?.time ?? node.since,
  };
}
