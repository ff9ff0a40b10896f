// cairn.v1.ClusterService: node membership, status and administration.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { ServiceImpl } from '@connectrpc/connect';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { clusterLimits } from '../../../base/limits/cluster.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { Condition, HealthReport } from '../../../base/monitoring/health.js';
import {
  type Cluster,
  type ClusterHealthSource,
  type LocatedReplica,
  type NodeState,
  nodeRoles,
} from '../../../cluster/cluster.js';
import type { ClusterMember, KnownNode } from '../../../cluster/cluster-member.js';
import { type Nodes, noNode } from '../../../cluster/nodes.js';
import type { ConditionSchema, HealthReportSchema } from '../../../gen/cairn/v1/cluster_service_pb.js';
import {
  type ClusterService,
  type HeartbeatRequest,
  type ListNodesRequest,
  NodeOrder,
  type RegisterNodeRequest,
  ReplicaRole,
} from '../../../gen/cairn/v1/cluster_service_pb.js';
import type { ServingState } from '../../common/serving-state.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import { fromRoleMessage, fromStatsMessage, fromStatusMessage, toNodeMessage } from '../call/node-messages.js';
import { shortPageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';
import { firstAborted } from '../call/until-aborted.js';

export interface ClusterDeps {
  readonly cluster: Pick<Cluster, 'info'>;
  /** This node. */
  readonly nodeId: string;
  readonly release: string;
  readonly health: ClusterHealthSource;
  readonly nodes: Nodes;
  readonly member: Pick<
    ClusterMember,
    'known' | 'register' | 'heartbeat' | 'notifyCoordinator' | 'term' | 'coordinatorId'
  >;
  /** The replication factor; 0 without replication. */
  replicas(): number;
  /** The number of stale partition replicas. */
  groupsBehind(): number;
  /** Increases whenever the placement changes; 0 without replication. */
  placementEpoch(): number;
  /** One list for each hash, in order. */
  locate(hashes: readonly BlobHash[]): Promise<LocatedReplica[][]>;
}

export interface ClusterServiceDeps extends ClusterDeps {
  readonly clock: Clock;
  readonly serving: ServingState;
}

export function clusterService(deps: ClusterServiceDeps): ServiceImpl<typeof ClusterService> {
  const { nodes, member } = deps;
  return {
    async registerNode(request) {
      await member.register(descriptionIn(request));
      return { nodes: (await member.known()).map(toNodeMessage) };
    },
    async deregisterNode({ nodeId }) {
      await nodes.remove(nodeId);
      return {};
    },
    getNode: async ({ nodeId }) => ({ node: toNodeMessage(await knownNode(deps, nodeId)) }),
    listNodes: (request) => listNodes(deps, request),
    async updateNodeStatus({ nodeId, status }) {
      await setNodeState(nodes, nodeId, fromStatusMessage(status));
      return { node: toNodeMessage(await knownNode(deps, nodeId)) };
    },
    heartbeat: (request) => heartbeat(deps, request),
    watchNodes: (_request, { signal }) => watchNodes(deps, signal),
    async locateReplicas({ hashes }) {
      refuseTooMany(hashes.length, protocolLimits.batchItemsCountMax, 'hashes');
      const located = await deps.locate(hashes.map(toHash));
      return { blobs: located.map((replicas) => ({ replicas: replicas.map(toReplicaMessage) })) };
    },
    async getClusterInfo() {
      const [info, health] = await Promise.all([deps.cluster.info(), deps.health.report()]);
      const sum = (of: (node: (typeof info.nodes)[number]) => number) =>
        info.nodes.reduce((total, node) => total + of(node), 0);
      return {
        clusterName: info.clusterId,
        totalNodes: info.nodes.length,
        onlineNodes: nodes.list().filter(({ isOnline }) => isOnline).length,
        masterNodes: sum(({ roles }) => Number(roles.includes('master'))),
        dataNodes: sum(({ roles }) => Number(roles.includes('datanode'))),
        capacityBytes: BigInt(sum(({ capacityBytes }) => capacityBytes)),
        usedBytes: BigInt(sum(({ usedBytes }) => usedBytes)),
        replicas: deps.replicas(),
        groupsBehind: deps.groupsBehind(),
        healthy: health.state === 'ok',
        stewardNodeId: member.coordinatorId ?? '',
        health: toHealthMessage(health),
      };
    },
    async getNodeHealth({ withoutConditions, withLinks }) {
      const [conditions, broken] = await Promise.all([
        withoutConditions ? [] : deps.health.localConditions(),
        withLinks ? deps.health.localBrokenLinks() : undefined,
      ]);
      return {
        conditions: conditions.map(toConditionMessage),
        nodeId: deps.nodeId,
        timeMs: BigInt(deps.clock.now()),
        ...(broken && { links: { broken } }),
      };
    },
    getTime: () => ({ timeMs: BigInt(deps.clock.now()), release: deps.release }),
    async checkStop(request) {
      const nodeId = request.nodeId || deps.nodeId;
      return { nodeId, obstacles: await deps.health.stopObstacles(nodeId) };
    },
  };
}

function toConditionMessage(condition: Condition): MessageInitShape<typeof ConditionSchema> {
  const { node = '', refusesWrites = false, ...others } = condition;
  return { ...others, nodeId: node, refusesWrites };
}

function toHealthMessage({ state, parts, conditions }: HealthReport): MessageInitShape<typeof HealthReportSchema> {
  return { state, parts: { ...parts }, conditions: conditions.map(toConditionMessage) };
}

function toReplicaMessage({ nodeId, role, isPresent }: LocatedReplica) {
  const message = { nodeId, role: ReplicaRole[role.toUpperCase() as Uppercase<typeof role>] };
  return isPresent === undefined ? message : { ...message, present: isPresent };
}

function descriptionIn({ nodeId, address, roles, zone, capacityBytes, capabilities }: RegisterNodeRequest) {
  const wanted = roles.map(fromRoleMessage);
  return {
    nodeId,
    zone,
    capabilities,
    capacityBytes: Number(capacityBytes),
    url: address.includes('://') ? address : `http://${address}`,
    roles: roles.length === 0 ? nodeRoles : nodeRoles.filter((role) => wanted.includes(role)),
  };
}

async function knownNode({ member }: ClusterDeps, nodeId: string): Promise<KnownNode> {
  const node = (await member.known()).find((each) => each.nodeId === nodeId);
  if (node === undefined) throw noNode(nodeId);
  return node;
}

async function listNodes({ member }: ClusterDeps, request: ListNodesRequest) {
  const { zone, onlyAlive, pageToken, stewardTurn } = request;
  if (stewardTurn !== 0n && BigInt(member.term ?? 0) !== stewardTurn) {
    throw new CairnError('unavailable', 'this node is not the coordinator');
  }
  const [role, state] = [fromRoleMessage(request.role), fromStatusMessage(request.status)];
  const limit = shortPageCount(request.pageSize);
  const list = `cairn.v1.ClusterService/ListNodes/${JSON.stringify([role, state, zone, onlyAlive])}`;
  const after = pageToken === '' ? '' : Buffer.from(decodePageToken(list, pageToken)).toString();
  const found = (await member.known())
    .filter((node) => role === undefined || node.roles.includes(role))
    .filter((node) => state === undefined || node.state === state)
    .filter((node) => (zone === '' || node.zone === zone) && (!onlyAlive || node.isOnline));
  const rest = found.filter(({ nodeId }) => nodeId > after);
  const page = rest.slice(0, limit);
  const last = page.at(-1);
  return {
    nodes: page.map(toNodeMessage),
    nextPageToken: last !== undefined && rest.length > limit ? encodePageToken(list, Buffer.from(last.nodeId)) : '',
    totalCount: found.length,
  };
}

async function setNodeState(nodes: Nodes, nodeId: string, state: NodeState | undefined): Promise<void> {
  if (state !== 'online' && state !== 'maintenance' && state !== 'draining') {
    throw new CairnError('invalid_argument', 'status must be MAINTENANCE, DRAINING or ONLINE');
  }
  if (state !== 'maintenance') await nodes.setDraining(nodeId, state === 'draining');
  await nodes.setMaintenance(nodeId, state === 'maintenance');
}

async function heartbeat({ nodes, member, clock, placementEpoch }: ClusterServiceDeps, request: HeartbeatRequest) {
  const { nodeId, stewardTurn } = request;
  const node = nodes.find(nodeId);
  if (node === undefined) throw noNode(nodeId);
  const stats = fromStatsMessage(request.stats);
  const interval =
    stewardTurn === 0n
      ? await member.notifyCoordinator(nodeId, stats)
      : await member.heartbeat(Number(stewardTurn), nodeId, stats);
  const orders = { maintenance: [NodeOrder.REFUSE_WRITES], draining: [NodeOrder.REFUSE_WRITES, NodeOrder.DRAIN] };
  return {
    serverTimeMs: BigInt(clock.now()),
    intervalMs: BigInt(interval),
    placementEpoch: BigInt(placementEpoch()),
    orders: node.state === 'maintenance' || node.state === 'draining' ? orders[node.state] : [],
  };
}

/** Ends when the server drains, so that it does not delay the shutdown. */
async function* watchNodes({ nodes, member, clock, serving }: ClusterServiceDeps, signal: AbortSignal) {
  /** The last state sent for each node, by id. */
  let reported: ReadonlyMap<string, string> | undefined;
  while (serving.status !== 'draining') {
    // Subscribe before reading the nodes, so that no change is missed.
    const change = new AbortController();
    const stop = nodes.onChange(() => change.abort());
    try {
      const known = await member.known();
      const now = new Map(known.map(({ heartbeat: _, ...node }) => [node.nodeId, JSON.stringify(node)]));
      const changed = known.filter(({ nodeId }) => reported?.get(nodeId) !== now.get(nodeId));
      const removedNodeIds = [...(reported?.keys() ?? [])].filter((nodeId) => !now.has(nodeId));
      if (reported === undefined || changed.length > 0 || removedNodeIds.length > 0) {
        yield { nodes: changed.map(toNodeMessage), removedNodeIds };
      }
      reported = now;
      // Suspicion is not stored in the metadata, so it must be polled.
      const cancel = clock.after(clusterLimits.heartbeatMilliseconds, () => change.abort());
      await firstAborted([signal, serving.changed, change.signal]);
      cancel();
      throwIfCanceled(signal);
    } finally {
      stop();
    }
  }
}
