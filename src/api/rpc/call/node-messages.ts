// Converts cluster nodes to and from their messages.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { CairnError } from '../../../base/errors.js';
import type { NodeRole, NodeState } from '../../../cluster/cluster.js';
import type { KnownNode } from '../../../cluster/cluster-member.js';
import type { NodeStats } from '../../../cluster/heartbeats.js';
import {
  type NodeSchema,
  type NodeStats as NodeStatsMessage,
  NodeStatus,
  NodeRole as RoleMessage,
} from '../../../gen/cairn/v1/cluster_service_pb.js';

const roles: Readonly<Record<NodeRole, RoleMessage>> = { master: RoleMessage.MASTER, datanode: RoleMessage.DATA };

const statuses: Readonly<Record<NodeState, NodeStatus>> = {
  online: NodeStatus.ONLINE,
  suspect: NodeStatus.SUSPECT,
  offline: NodeStatus.OFFLINE,
  maintenance: NodeStatus.MAINTENANCE,
  draining: NodeStatus.DRAINING,
};

export function toNodeMessage(node: KnownNode): MessageInitShape<typeof NodeSchema> {
  const { nodeId, url, zone, capacityBytes, capabilities, isOnline, since, heartbeat } = node;
  return {
    nodeId,
    address: url,
    zone,
    capabilities: [...capabilities],
    online: isOnline,
    roles: node.roles.map((role) => roles[role]),
    status: statuses[node.state],
    capacityBytes: BigInt(capacityBytes),
    sinceMs: BigInt(since),
    ...(heartbeat && { stats: toStatsMessage(heartbeat.stats), lastHeartbeatMs: BigInt(heartbeat.time) }),
  };
}

function toStatsMessage(stats: NodeStats) {
  const { capacityBytes, usedBytes, blobCount, ...others } = stats;
  return {
    ...others,
    capacityBytes: BigInt(capacityBytes),
    usedBytes: BigInt(usedBytes),
    blobCount: BigInt(blobCount),
  };
}

/** Absent fields become zero. */
export function fromStatsMessage(message: NodeStatsMessage | undefined): NodeStats {
  const { activeStreams = 0, connectedClients = 0, cpuUsage = 0, memoryUsage = 0 } = message ?? {};
  return {
    activeStreams,
    connectedClients,
    cpuUsage,
    memoryUsage,
    capacityBytes: Number(message?.capacityBytes ?? 0),
    usedBytes: Number(message?.usedBytes ?? 0),
    blobCount: Number(message?.blobCount ?? 0),
  };
}

/** Undefined for `UNSPECIFIED`. */
export function fromRoleMessage(message: RoleMessage): NodeRole | undefined {
  return nameIn(roles, message, 'role');
}

export function toStatusMessage(state: NodeState): NodeStatus {
  return statuses[state];
}

/** Undefined for `UNSPECIFIED`. */
export function fromStatusMessage(message: NodeStatus): NodeState | undefined {
  return nameIn(statuses, message, 'status');
}

function nameIn<T extends string>(table: Readonly<Record<T, number>>, value: number, what: string): T | undefined {
  if (value === 0) return undefined;
  const found = (Object.keys(table) as T[]).find((name) => table[name] === value);
  if (found === undefined) throw new CairnError('invalid_argument', `invalid node ${what}: ${value}`);
  return found;
}
