// Wires up this node's cluster membership, its background tasks, and the dependencies of ClusterService.

import { diskIsStalled } from '../../api/common/serving-state.js';
import type { ClusterDeps } from '../../api/rpc/services/cluster-service.js';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { StreamClient } from '../../client/services/stream-client.js';
import type { ClockPeers } from '../../cluster/agreed-clock.js';
import type { ClockQueries } from '../../cluster/clock-queries.js';
import { type ClusterHealthSource, type NodeRole, nodeRoles, type RecoveryTask } from '../../cluster/cluster.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { ClusterMember } from '../../cluster/cluster-member.js';
import type { CoordinatorCalls } from '../../cluster/coordinator-calls.js';
import { MemberCluster, type MemberClusterDeps } from '../../cluster/member-cluster.js';
import { NothingToMove } from '../../cluster/rebalancing.js';
import { Recovery } from '../../cluster/recovery.js';
import { settingsIn } from '../../cluster/settings.js';
import { type TaskReport, Tasks } from '../../cluster/tasks.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import { countStale } from '../../store/replicated/placement/stale-marks.js';
import type { NodeView } from '../backend/follow-nodes.js';
import type { Replication } from '../backend/replication.js';
import { engineOf, type ServerConfig } from '../config/config.js';
import { membershipCheck } from '../health/metadata-checks.js';
import { version } from '../version.js';
import type { Foundation } from './foundation.js';

/** Timeout for querying other nodes for their reader counts. */
const readersQueryMillisecondsMax = 1000;

export interface ClusterComposeDeps extends Foundation, Pick<MemberClusterDeps, 'stats' | 'chunkCount'> {
  readonly replication: Replication | undefined;
  readonly health: ClusterHealthSource;
  readonly store: BlobStore;
}

export interface ClusterComposition {
  readonly cluster: MemberCluster;
  readonly tasks: Tasks;
  readonly service: ClusterDeps;
  readonly member: ClusterMember;
  /** Registers this node. Call it once the node is reachable at `url`. */
  join(url: string, capabilities: readonly string[]): Promise<void>;
}

const rolesOf: Readonly<Record<ServerConfig['role'], readonly NodeRole[]>> = {
  master: ['master'],
  data: ['datanode'],
  both: nodeRoles,
};

export async function composeCluster(deps: ClusterComposeDeps): Promise<ClusterComposition> {
  const { config, nodeView, logger, kv, clock, random, stats, replication, serving } = deps;
  const { nodeId } = config;
  const { rows, nodes, peers } = nodeView;
  const member = new ClusterMember({
    kv,
    rows,
    nodes,
    clock,
    nodeId,
    // Without heartbeats the node goes offline, so that backfills and GC stop waiting for it.
    stats: () => (serving.disk === 'stalled' && engineOf(config).isShared ? Promise.reject(diskIsStalled()) : stats()),
    isFull: replication && (() => serving.reason === 'no_space' || replication.isOutOfSpace),
    mayHaveSession: deps.backend.mayHaveSession,
    isAlone: !engineOf(config).isShared,
    callOf: (other) => coordinatorCalls(new ClusterClient(transportOver(peers.transportTo(other)))),
    beforeAddressChange: replication?.beforeAddressChange,
    onTrouble(err) {
      if (err === undefined) logger.info('this node has rejoined its cluster');
      else logger.warn({ err }, 'this node cannot participate in its cluster; retrying');
    },
  });
  deps.monitor.add(membershipCheck(member, rows, clock, () => replication?.isReplicated === true));
  const tasks = new Tasks({
    nodeId,
    kv,
    rows,
    clock,
    onFailed: (err) => logger.warn({ err }, 'saving the progress of a task failed'),
  });
  await tasks.forgetUnfinished();
  const recovery = new Recovery({
    ...deps,
    repair: replication?.repair,
    onStart: (task) => tasks.begin(recoveryReport(task)),
    onProgress: (task) => tasks.report(recoveryReport(task)),
  });
  const cluster = new MemberCluster({
    ...deps,
    nodes,
    member,
    nodeId,
    replicaInfo: replication?.replicaInfo,
    clusterId: await ensureClusterId(kv, random),
    recovery,
    tasks,
    rebalancing: replication?.rebalancing ?? new NothingToMove(clock),
  });
  return {
    cluster,
    tasks,
    service: {
      cluster,
      nodes,
      member,
      nodeId,
      release: version,
      health: deps.health,
      replicas: () => (rows.get(placementKey) === undefined ? 0 : (settingsIn(rows)?.replicas ?? 0)),
      async locate(hashes) {
        if (replication !== undefined && rows.get(placementKey) !== undefined) return replication.locate(hashes);
        const stats = await deps.store.stat(hashes);
        return stats.map((stat) => [{ nodeId, role: 'current', isPresent: stat !== undefined }]);
      },
      groupsBehind: () => countStale(rows),
      placementEpoch: () => rows.get(placementKey)?.revision ?? 0,
    },
    member,
    join: (url, capabilities) => member.start({ url, roles: rolesOf[config.role], zone: config.zone, capabilities }),
  };
}

function recoveryReport(task: RecoveryTask): TaskReport {
  const { taskId, state, totalChunks, verifiedChunks, startedAt, ...recovery } = task;
  return {
    taskId,
    kind: 'recovery',
    phase: state,
    startedAt,
    recovery,
    done: verifiedChunks + recovery.lostChunks.length,
    total: totalChunks,
  };
}

function coordinatorCalls(client: ClusterClient): CoordinatorCalls {
  return {
    heartbeat: (term, nodeId, stats) => client.heartbeat(nodeId, stats, { stewardTurn: BigInt(term) }),
    async reports(term) {
      const nodes = await client.nodes({ stewardTurn: BigInt(term) });
      return nodes.map(({ nodeId, status, heartbeat }) => ({ nodeId, isSuspect: status === 'suspect', heartbeat }));
    },
  };
}

export function clockPeers({ nodes, peers }: NodeView, nodeId: string, queries: ClockQueries): ClockPeers {
  return {
    others: () => nodes.list().filter((node) => node.nodeId !== nodeId),
    onChange: (listener) => nodes.onChange(listener),
    timeOf: async (other, signal) => new ClusterClient(transportOver(peers.transportTo(other))).time(signal),
    indirectTimeOf: (other, signal) => queries.timeOf(other, signal),
  };
}

export interface RemoteReadersDeps {
  readonly nodeView: Pick<NodeView, 'nodes' | 'peers'>;
  readonly nodeId: string;
  readonly clock: Clock;
  readonly random: Random;
}

/** Counts the readers of a live stream on the other nodes. A node that fails or times out counts as having none. */
export function readersElsewhere({ nodeView, nodeId, clock, random }: RemoteReadersDeps) {
  return async (key: string): Promise<number> => {
    const others = nodeView.nodes.list().filter((node) => node.isOnline && node.nodeId !== nodeId);
    if (others.length === 0) return 0;
    const late = new AbortController();
    const cancel = clock.after(readersQueryMillisecondsMax, () => late.abort());
    const counts = others.map(async (other) => {
      const transport = transportOver(nodeView.peers.transportTo(other.nodeId));
      const streams = new StreamClient({ transport, clock, random });
      return (await streams.status(key, { signal: late.signal })).readers;
    });
    const results = await Promise.allSettled(counts);
    cancel();
    return results.reduce((sum, result) => sum + (result.status === 'fulfilled' ? result.value : 0), 0);
  };
}
