// The nodes of the cluster behind a server, over ClusterService.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import type { BlobHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { Condition, HealthReport } from '../../base/health.js';
import { limits } from '../../base/limits.js';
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
import { Health, HealthCheckResponse_ServingStatus as ServingStatus } from '../../gen/grpc/health/v1/health_pb.js';
import { toCairnError } from '../transport/error-codes.js';
import { inRunsOf } from '../transport/wire.js';

/** What a node tells with each heartbeat. */
export interface ServerNodeStats {
  readonly activeStreams: number;
  readonly connectedClients: number;
  /** Parts of what the machine has, from 0 to 1. */
  readonly cpuUsage: number;
  readonly memoryUsage: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  readonly blobCount: number;
}

export interface ServerNode {
  readonly nodeId: string;
  /** URL of its ordinary port. */
  readonly address: string;
  readonly roles: readonly ('master' | 'data')[];
  readonly zone: string;
  /** What was ordered comes first: a node in maintenance may be away. */
  readonly status: 'online' | 'suspect' | 'offline' | OrderedStatus;
  readonly isOnline: boolean;
  /** Since when that is so, in milliseconds of Unix time. */
  readonly since: number;
  readonly capacityBytes: number;
  /** The last one; undefined when none is known. */
  readonly heartbeat: { readonly time: number; readonly stats: ServerNodeStats } | undefined;
}

export interface ServerClusterInfo {
  readonly clusterName: string;
  readonly isHealthy: boolean;
  readonly totalNodes: number;
  readonly onlineNodes: number;
  readonly capacityBytes: number;
  readonly usedBytes: number;
  /** The node that looks after the cluster; empty while there is none. */
  readonly steward: string;
  /** Groups of blobs of which some node still has to get copies; 0 when all copies are there. */
  readonly groupsBehind: number;
  /** Absent from servers before 0.3.0. */
  readonly health?: HealthReport;
}

/** A node that should have a blob. */
export interface ServerReplica {
  readonly nodeId: string;
  readonly role: 'current' | 'stale' | 'joining' | 'leaving';
  readonly copy: 'present' | 'missing' | 'unreachable';
}

/** What an operator can order for a node. */
export type OrderedStatus = 'online' | 'maintenance' | 'draining';

/** The asked node answers only if it looks after the cluster, as the one with this turn. */
interface ForSteward {
  readonly stewardTurn?: bigint;
}

export class ClusterClient {
  readonly #service: Client<typeof ClusterService>;
  readonly #health: Client<typeof Health>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(ClusterService, transport);
    this.#health = createClient(Health, transport);
  }

  async info(signal?: AbortSignal): Promise<ServerClusterInfo> {
    const info = await called(this.#service.getClusterInfo({}, signal && { signal }));
    const { clusterName, healthy, totalNodes, onlineNodes, capacityBytes, usedBytes, stewardNodeId } = info;
    const { groupsBehind, health } = info;
    return {
      ...{ clusterName, isHealthy: healthy, totalNodes, onlineNodes, steward: stewardNodeId, groupsBehind },
      ...{ capacityBytes: Number(capacityBytes), usedBytes: Number(usedBytes) },
      ...(health && {
        health: {
          state: health.state,
          parts: health.parts,
          conditions: health.conditions.map(decodeCondition),
        } as HealthReport,
      }),
    };
  }

  /** The conditions of the node that responds, and the time of its clock. A server before 0.3.0 reports only whether it is ready. */
  async nodeHealth(signal?: AbortSignal): Promise<{ conditions: Condition[]; time?: number }> {
    const options = signal && { signal };
    try {
      const { conditions, timeMs } = await called(this.#service.getNodeHealth({}, options));
      return { conditions: conditions.map(decodeCondition), time: Number(timeMs) };
    } catch (error) {
      if (errorCode(error) !== 'unimplemented') throw error;
      const { status } = await called(this.#health.check({}, options));
      return { conditions: status === ServingStatus.SERVING ? [] : [notReady] };
    }
  }

  /**
   * What would fail if the node were stopped now; no obstacles if nothing would. Without `nodeId`, the node that responds is meant.
   * Throws `not_found` if there is no such node.
   */
  async checkStop(nodeId = '', signal?: AbortSignal): Promise<{ nodeId: string; obstacles: string[] }> {
    const response = await called(this.#service.checkStop({ nodeId }, signal && { signal }));
    return { nodeId: response.nodeId, obstacles: response.obstacles };
  }

  /** All nodes, in order of names. */
  async nodes(options: ForSteward = {}, signal?: AbortSignal): Promise<ServerNode[]> {
    const found: ServerNode[] = [];
    let pageToken = '';
    do {
      const request = { ...options, pageSize: limits.shortPageCountMax, pageToken };
      const page = await called(this.#service.listNodes(request, signal && { signal }));
      found.push(...page.nodes.map(decodeNode));
      pageToken = page.nextPageToken;
    } while (pageToken !== '');
    return found;
  }

  /** For each hash, in order, the nodes that should have the blob. */
  async locate(hashes: readonly BlobHash[], signal?: AbortSignal): Promise<ServerReplica[][]> {
    const found: ServerReplica[][] = [];
    for (const run of inRunsOf(hashes, limits.batchItemsCountMax)) {
      const { blobs } = await called(this.#service.locateReplicas({ hashes: [...run] }, signal && { signal }));
      found.push(...blobs.map(({ replicas }) => replicas.map(decodeReplica)));
    }
    return found;
  }

  /** `online` takes back all other orders. Throws `not_found` if there is no such node. */
  async order(nodeId: string, status: OrderedStatus): Promise<ServerNode> {
    const ordered = NodeStatus[status.toUpperCase() as Uppercase<OrderedStatus>];
    return decodeNode((await called(this.#service.updateNodeStatus({ nodeId, status: ordered }))).node!);
  }

  /** Forgets a node. Throws `not_found` if there is no such node. */
  async forget(nodeId: string): Promise<void> {
    await called(this.#service.deregisterNode({ nodeId }));
  }

  /** Answers how many milliseconds later the next heartbeat is due. */
  async heartbeat(nodeId: string, stats: ServerNodeStats, options: ForSteward = {}): Promise<number> {
    const { capacityBytes, usedBytes, blobCount, ...others } = stats;
    const bytes = { capacityBytes: BigInt(capacityBytes), usedBytes: BigInt(usedBytes), blobCount: BigInt(blobCount) };
    const request = { ...options, nodeId, stats: { ...others, ...bytes } };
    return Number((await called(this.#service.heartbeat(request))).intervalMs);
  }
}

const notReady: Condition = {
  ...{ part: 'server', code: 'not_ready', state: 'failing', refusesWrites: true },
  message: 'the server runs an earlier release, and refuses writes',
  advice: 'read its log',
};

function decodeCondition({ part, code, state, message, advice, nodeId, refusesWrites }: ConditionMessage): Condition {
  const condition = { part, code, state, message, advice } as Condition;
  return { ...condition, ...(nodeId !== '' && { node: nodeId }), ...(refusesWrites && { refusesWrites }) };
}

const statuses: Readonly<Record<NodeStatus, ServerNode['status']>> = {
  // Of a kind that this client does not know.
  [NodeStatus.UNSPECIFIED]: 'online',
  [NodeStatus.ONLINE]: 'online',
  [NodeStatus.SUSPECT]: 'suspect',
  [NodeStatus.OFFLINE]: 'offline',
  [NodeStatus.MAINTENANCE]: 'maintenance',
  [NodeStatus.DRAINING]: 'draining',
};

const replicaRoles: Readonly<Record<ReplicaRole, ServerReplica['role']>> = {
  // Of a kind that this client does not know.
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
    ...{ nodeId, address, zone, isOnline: online },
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

async function called<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (cause) {
    const error = toCairnError(cause);
    if (error.code !== 'unimplemented') throw error;
    throw new CairnError('unimplemented', 'this server is too old to tell of its cluster', { cause });
  }
}
