// What a face may ask about the machines behind it, and what an operator may tell them. `member-cluster.ts` implements it.

import type { BlobHash } from '../base/digest.js';
import type { Condition, HealthReport } from '../base/health.js';

export const nodeRoles = ['master', 'datanode'] as const;
export type NodeRole = (typeof nodeRoles)[number];

export const nodeStates = ['online', 'suspect', 'offline', 'maintenance', 'draining'] as const;
export type NodeState = (typeof nodeStates)[number];

export interface NodeInfo {
  readonly nodeId: string;
  /** `HOST:PORT` that it is reached at. */
  readonly address: string;
  readonly roles: readonly NodeRole[];
  readonly state: NodeState;
  /** Bytes it can hold: those it holds and those that are free. */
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
  /** The conditions of this node alone. */
  ownConditions(): Promise<Condition[]>;
  /** What would fail if the node were stopped now; empty if nothing would. `not_found` for an unknown node. */
  stopObstacles(nodeId: string): Promise<string[]>;
}

export const recoveryPriorities = ['low', 'normal', 'high'] as const;
export type RecoveryPriority = (typeof recoveryPriorities)[number];

export interface RecoveryTask {
  readonly taskId: string;
  readonly priority: RecoveryPriority;
  readonly state: 'waiting' | 'running' | 'completed';
  readonly totalChunks: number;
  /** Chunks that were found in order. */
  readonly verifiedChunks: number;
  /** Copies that were missing or damaged, and were made again from others. */
  readonly mendedCopies: number;
  /** Chunks that were damaged or gone, and that no other copy could mend. */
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
  /** A node in maintenance takes no new blobs until that ends, also after a restart. `not_found` for an unknown node. */
  setMaintenance(nodeId: string, maintenance: boolean): Promise<NodeInfo>;
  /** `no_node` when no node takes new blobs. */
  refuseWrites(): void;
  /** Has the copies of these chunks checked, and mended where that is possible. `not_found` when no node has one of them. */
  recover(chunks: readonly BlobHash[], priority: RecoveryPriority): Promise<RecoveryTask>;
  /** `not_found` for a task that is unknown, or was forgotten. */
  recoveryTask(taskId: string): RecoveryTask;
  /** `maxBytesPerSecond` bounds what is moved. */
  rebalance(strategy: RebalanceStrategy, maxBytesPerSecond: number | undefined): Promise<RebalanceInfo>;
  rebalanceInfo(): RebalanceInfo;
  /** How many online nodes are known to have each blob, at least. */
  copyCount(): number;
  /** Names of the nodes that keep a blob. */
  replicasOf(blob: BlobHash): readonly string[];
  /** Ends what runs in the background. */
  close(): Promise<void>;
}
