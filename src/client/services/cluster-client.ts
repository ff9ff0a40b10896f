// The client for ClusterService.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BrokenLink, Condition, HealthReport } from '../../base/monitoring/health.js';
import {
  ClusterService,
  type Condition as ConditionMessage,
  type NodeStats as Message,
  type Node,
  NodeRole,
  NodeStatus,
  type Replica,
  ReplicaRole,
} from '../../gen/cairn/v1/cluster_service_pb.js';
import { arrayArgument, type HashInput, hashArgument } from '../arguments.js';
import { called } from '../transport/called.js';
import { inRunsOf } from '../transport/wire.js';

/** The statistics in a node's heartbeat. */
export interface ServerNodeStats {
  readonly activeStreams: number;
  readonly connectedClients: number;
  /** A fraction from 0 to 1, like `memoryUsage`. */
  readonly cpuUsage: number;
  readonly memoryUsage: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly blobCount: number;
}

export interface ServerNode {
  readonly nodeId: string;
  /** The URL that clients use. */
  readonly address: string;
  readonly roles: readonly ('master' | 'data')[];
  readonly zone: string;
  /** A status set by an operator takes precedence, so a node in maintenance may also be offline. */
  readonly status: 'online' | 'suspect' | 'offline' | OrderedStatus;
  readonly isOnline: boolean;
  /** When `isOnline` last changed, in Unix milliseconds. */
  readonly since: number;
  readonly capacityBytes: number;
  /** The latest heartbeat, if any. */
  readonly heartbeat: { readonly time: number; readonly stats: ServerNodeStats } | undefined;
}

export interface ServerClusterInfo {
  readonly clusterName: string;
  readonly isHealthy: boolean;
  readonly totalNodes: number;
  readonly onlineNodes: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  /** The id of the coordinator, or empty if there is none. */
  readonly steward: string;
  /** The number of stale partition replicas; 0 when all data is fully replicated. */
  readonly groupsBehind: number;
  readonly health: HealthReport;
}

/** A node that should have a blob. */
export interface ServerReplica {
  readonly nodeId: string;
  readonly role: 'current' | 'stale' | 'joining' | 'leaving';
  readonly copy: 'present' | 'missing' | 'unreachable';
}

/** A status that an operator can set. */
export type OrderedStatus = 'online' | 'maintenance' | 'draining';

/** If `stewardTurn` is set, the node responds only if it is the coordinator for that term. */
interface CoordinatorOptions {
  readonly stewardTurn?: bigint;
}

export class ClusterClient {
  readonly #service: Client<typeof ClusterService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(ClusterService, transport);
  }

  async info(signal?: AbortSignal): Promise<ServerClusterInfo> {
    const info = await called(this.#service.getClusterInfo({}, signal && { signal }));
    const { clusterName, healthy, totalNodes, onlineNodes, capacityBytes, usedBytes, stewardNodeId } = info;
    const { groupsBehind, health } = info;
    const { state = 'unknown', parts = {}, conditions = [] } = health ?? {};
    return {
      clusterName,
      isHealthy: healthy,
      totalNodes,
      onlineNodes,
      steward: stewardNodeId,
      groupsBehind,
      capacityBytes: Number(capacityBytes),
      usedBytes: Number(usedBytes),
      health: { state, parts, conditions: conditions.map(decodeCondition) } as HealthReport,
    };
  }

  /** Returns the responding node's health conditions and clock time. */
  async nodeHealth(
    signal?: AbortSignal,
    { withoutConditions = false, withLinks = false } = {},
  ): Promise<{ conditions: Condition[]; time: number; nodeId: string; brokenLinks?: BrokenLink[] }> {
    const request = { withoutConditions, withLinks };
    const { conditions, timeMs, nodeId, links } = await called(
      this.#service.getNodeHealth(request, signal && { signal }),
    );
    const brokenLinks = links?.broken.map(({ to, address, isPeerPort }) => ({ to, address, isPeerPort }));
    return {
      conditions: conditions.map(decodeCondition),
      time: Number(timeMs),
      nodeId,
      ...(brokenLinks && { brokenLinks }),
    };
  }

  /** Returns the responding node's clock, in Unix milliseconds. */
  async time(signal?: AbortSignal): Promise<number> {
    return Number((await called(this.#service.getTime({}, signal && { signal }))).timeMs);
  }

  /** Lists what would fail if a node (by default the responding one) stopped now. `not_found` for an unknown node. */
  async checkStop(nodeId = '', signal?: AbortSignal): Promise<{ nodeId: string; obstacles: string[] }> {
    const response = await called(this.#service.checkStop({ nodeId }, signal && { signal }));
    return { nodeId: response.nodeId, obstacles: response.obstacles };
  }

  /** Lists all nodes by name. */
  async nodes(options: CoordinatorOptions = {}, signal?: AbortSignal): Promise<ServerNode[]> {
    const found: ServerNode[] = [];
    let pageToken = '';
    do {
      const request = { ...options, pageSize: protocolLimits.shortPageCountMax, pageToken };
      const page = await called(this.#service.listNodes(request, signal && { signal }));
      found.push(...page.nodes.map(decodeNode));
      pageToken = page.nextPageToken;
    } while (pageToken !== '');
    return found;
  }

  /** Returns the replicas of each blob, in order. */
  async locate(hashes: readonly HashInput[], signal?: AbortSignal): Promise<ServerReplica[][]> {
    const found: ServerReplica[][] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), protocolLimits.batchItemsCountMax)) {
      const { blobs } = await called(this.#service.locateReplicas({ hashes: [...run] }, signal && { signal }));
      found.push(...blobs.map(({ replicas }) => replicas.map(decodeReplica)));
    }
    return found;
  }

  /** Sets a node's status. `online` ends maintenance and draining. Throws `not_found` for an unknown node. */
  async order(nodeId: string, status: OrderedStatus): Promise<ServerNode> {
    const ordered = NodeStatus[status.toUpperCase() as Uppercase<OrderedStatus>];
    return decodeNode((await called(this.#service.updateNodeStatus({ nodeId, status: ordered }))).node!);
  }

  /** Deregisters a node. Throws `not_found` for an unknown node. */
  async forget(nodeId: string): Promise<void> {
    await called(this.#service.deregisterNode({ nodeId }));
  }

  /** Sends a heartbeat. Returns the milliseconds until the next one is due. */
  async heartbeat(nodeId: string, stats: ServerNodeStats, options: CoordinatorOptions = {}): Promise<number> {
    const { capacityBytes, usedBytes, blobCount, ...others } = stats;
    const bytes = { capacityBytes: BigInt(capacityBytes), usedBytes: BigInt(usedBytes), blobCount: BigInt(blobCount) };
    const request = { ...options, nodeId, stats: { ...others, ...bytes } };
    return Number((await called(this.#service.heartbeat(request))).intervalMs);
  }
}

function decodeCondition({ part, code, state, message, advice, nodeId, refusesWrites }: ConditionMessage): Condition {
  const condition = { part, code, state, message, advice } as Condition;
  return { ...condition, ...(nodeId !== '' && { node: nodeId }), ...(refusesWrites && { refusesWrites }) };
}

const statuses: Readonly<Record<NodeStatus, ServerNode['status']>> = {
  // A status that this client does not know.
  [NodeStatus.UNSPECIFIED]: 'online',
  [NodeStatus.ONLINE]: 'online',
  [NodeStatus.SUSPECT]: 'suspect',
  [NodeStatus.OFFLINE]: 'offline',
  [NodeStatus.MAINTENANCE]: 'maintenance',
  [NodeStatus.DRAINING]: 'draining',
};

const replicaRoles: Readonly<Record<ReplicaRole, ServerReplica['role']>> = {
  // A role that this client does not know.
  [ReplicaRole.UNSPECIFIED]: 'stale',
  [ReplicaRole.CURRENT]: 'current',
  [ReplicaRole.STALE]: 'stale',
  [ReplicaRole.JOINING]: 'joining',
  [ReplicaRole.LEAVING]: 'leaving',
};

function decodeReplica({ nodeId, role, present }: Replica): ServerReplica {
  const copy = present === undefined ? 'unreachable' : present ? 'present' : 'missing';
  return { nodeId, role: replicaRoles[role] ?? 'stale', copy };
}

function decodeNode(node: Node): ServerNode {
  const { nodeId, address, zone, online, stats } = node;
  return {
    nodeId,
    address,
    zone,
    isOnline: online,
    roles: node.roles.map((role) => (role === NodeRole.MASTER ? 'master' : 'data')),
    status: statuses[node.status] ?? 'online',
    since: Number(node.sinceMs),
    capacityBytes: Number(node.capacityBytes),
    heartbeat: stats && { time: Number(node.lastHeartbeatMs), stats: decodeStats(stats) },
  };
}

function decodeStats({ $typeName: _, capacityBytes, usedBytes, blobCount, ...others }: Message): ServerNodeStats {
  const bytes = { capacityBytes: Number(capacityBytes), usedBytes: Number(usedBytes) };
  return { ...others, ...bytes, blobCount: Number(blobCount) };
}
