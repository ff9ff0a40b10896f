// The cluster as protocol handlers see it: status queries and operator commands. `member-cluster.ts` implements it.

import type { BlobHash } from '../base/digest.js';
import type { BrokenLink, Condition, HealthReport } from '../base/monitoring/health.js';

export const nodeRoles = ['master', 'datanode'] as const;
export type NodeRole = (typeof nodeRoles)[number];

export const nodeStates = ['online', 'suspect', 'offline', 'maintenance', 'draining'] as const;
export type NodeState = (typeof nodeStates)[number];

export interface NodeInfo {
  readonly nodeId: string;
  /** The node's `HOST:PORT`. */
  readonly address: string;
  readonly roles: readonly NodeRole[];
  readonly state: NodeState;
  /** Used plus available bytes. */
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly availableBytes: number;
  readonly chunkCount: number;
  /** Milliseconds of Unix time. */
  readonly lastHeartbeat: number;
}

export interface ClusterInfo {
  readonly clusterId: string;
  readonly nodes: readonly NodeInfo[];
}

/** The health of the deployment. Each call runs the checks again, and takes a few seconds at most. */
export interface ClusterHealthSource {
  report(): Promise<HealthReport>;
  localConditions(): Promise<Condition[]>;
  /** Tries the links from this node to the other online nodes. */
  localBrokenLinks(): Promise<BrokenLink[]>;
  /** What would fail if the node were stopped now; empty if nothing would. `not_found` for an unknown node. */
  stopObstacles(nodeId: string): Promise<string[]>;
  /** Why the node must not be removed from the Raft group now, if there is a reason. */
  removalObstacle(nodeId: string): Promise<string | undefined>;
}

export const recoveryPriorities = ['low', 'normal', 'high'] as const;
export type RecoveryPriority = (typeof recoveryPriorities)[number];

export interface RecoveryTask {
  readonly taskId: string;
  readonly priority: RecoveryPriority;
  readonly state: 'waiting' | 'running' | 'completed';
  readonly totalChunks: number;
  /** Chunks that are intact, or were repaired. */
  readonly verifiedChunks: number;
  /** Missing or damaged replicas that were rewritten from a good one. */
  readonly mendedCopies: number;
  /** Damaged or missing chunks of which no good replica exists. */
  readonly lostChunks: readonly BlobHash[];
  readonly startedAt: number;
}

export const rebalanceStrategies = ['balance_by_capacity'] as const;
export type RebalanceStrategy = (typeof rebalanceStrategies)[number];

export interface RebalanceInfo {
  readonly state: 'idle' | 'running' | 'completed';
  readonly migratedChunks: number;
  readonly totalChunks: number;
  /** Milliseconds of Unix time; undefined before the first rebalancing. */
  readonly startedAt: number | undefined;
  readonly estimatedCompletion: number | undefined;
}

export interface LocatedReplica {
  readonly nodeId: string;
  readonly role: 'current' | 'stale' | 'joining' | 'leaving';
  /** Undefined if the node did not respond. */
  readonly isPresent: boolean | undefined;
}

export interface Cluster {
  info(): Promise<ClusterInfo>;
  /** A node in maintenance accepts no new blobs. The state survives restarts. `not_found` for an unknown node. */
  setMaintenance(nodeId: string, maintenance: boolean): Promise<NodeInfo>;
  /** Starts a task that verifies and repairs all replicas of the chunks. `not_found` if no node has one of them. */
  recover(chunks: readonly BlobHash[], priority: RecoveryPriority): Promise<RecoveryTask>;
  /** `not_found` for an unknown or pruned task. */
  recoveryTask(taskId: string): RecoveryTask;
  /** `maxBytesPerSecond` limits the transfer rate. */
  rebalance(strategy: RebalanceStrategy, maxBytesPerSecond: number | undefined): Promise<RebalanceInfo>;
  rebalanceInfo(): RebalanceInfo;
  /** A lower bound on the number of online replicas of any blob. */
  replicasMin(): number;
  replicasOf(blob: BlobHash): readonly string[];
  close(): Promise<void>;
}
