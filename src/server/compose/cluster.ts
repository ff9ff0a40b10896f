// Puts together what this node knows of the others, and its own part in the cluster.

import { NodeToken, type NodeTokenDeps } from '../../api/auth/node-tokens.js';
import type { ClusterDeps } from '../../api/rpc/services/cluster-service.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import type { Tracer } from '../../base/tracer.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { type ClusterHealthSource, type NodeRole, nodeRoles, type RecoveryTask } from '../../cluster/cluster.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { ClusterMember } from '../../cluster/cluster-member.js';
import type { CoordinatorCalls } from '../../cluster/coordinator-calls.js';
import { MemberCluster, type MemberClusterDeps } from '../../cluster/member-cluster.js';
import { NothingToMove, type Rebalancing } from '../../cluster/rebalancing.js';
import { Recovery, type RecoveryDeps } from '../../cluster/recovery.js';
import { settingsIn } from '../../cluster/settings.js';
import { type TaskReport, Tasks } from '../../cluster/tasks.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import type { KvStore } from '../../meta/kv.js';
import { readStoreId } from '../../store/cas/store-file.js';
import { recordStoreId } from '../../store/replicated/placement/lost-store.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import { countStale } from '../../store/replicated/placement/stale-marks.js';
import { StoreGeneration } from '../../store/replicated/placement/store-generation.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { membershipCheck } from '../health/metadata-checks.js';
import { followNodes, type OpenedNodes } from '../open/follow-nodes.js';
import { generationFile } from '../open/generation-file.js';

type Logger = ReturnType<typeof createLogger>;

export interface OpenNodesDeps extends Omit<NodeTokenDeps, 'nodeId'> {
  readonly config: Pick<ServerConfig, 'data' | 'nodeId' | 'meta' | 'durability' | 'raft' | 'bucket'>;
  readonly logger: Logger;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly tracer: Tracer | undefined;
}

export interface OwnNode extends OpenedNodes {
  readonly token: NodeToken;
  /** Undefined where this node keeps no replicas. */
  readonly generation: StoreGeneration | undefined;
}

/** Knows the other nodes, and how to reach them. */
export async function openNodes(deps: OpenNodesDeps): Promise<OwnNode> {
  const { config, logger, kv, clock, random, tracer } = deps;
  // The first settings are made with it.
  const clusterId = await ensureClusterId(kv, random);
  const storeId = await readStoreId({ fs: nodeFileSystem, directory: config.data });
  const hasBlobs = config.meta !== 'level' && config.bucket === undefined;
  let generation: StoreGeneration | undefined;
  if (hasBlobs && storeId !== undefined) {
    if (await recordStoreId(kv, config.nodeId, storeId)) {
      logger.warn('this node has lost the blobs that it had: it gets copies from the others');
    }
    generation = await StoreGeneration.open({
      ...{ kv, clock, clusterId, storeId, nodeId: config.nodeId, file: generationFile(config.data) },
      onRolledBack: (generations) =>
        logger.warn(
          generations,
          'the data directory is an old copy, or a clone of it has run: this node is no replica until it is backfilled',
        ),
      onFailed: (err) => logger.warn({ err }, 'the generation of the store could not be recorded: retrying'),
    });
  }
  const token = new NodeToken({ ...deps, nodeId: config.nodeId });
  const { durability, raft } = config;
  const nodes = await followNodes({
    ...{ logger, kv, clock, random, durability, tracer, tls: raft.tls },
    token: () => token.text(),
  });
  return { ...nodes, token, generation };
}

export interface ClusterComposeDeps
  extends Pick<MemberClusterDeps, 'stats' | 'refuseWrites' | 'chunkCount' | 'keepers'> {
  /** Undefined where there is nothing to move. */
  readonly rebalancing: Rebalancing | undefined;
  readonly mend: RecoveryDeps['mend'];
  /** Undefined where the blobs have no replicas on other nodes. */
  readonly locate: ClusterDeps['locate'] | undefined;
  readonly config: Pick<ServerConfig, 'nodeId' | 'role' | 'zone' | 'meta'>;
  readonly opened: OpenedNodes;
  readonly health: ClusterHealthSource;
  readonly monitor: Pick<HealthMonitor, 'add'>;
  readonly logger: Logger;
  readonly store: BlobStore;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
}

export interface ClusterComposition {
  readonly cluster: MemberCluster;
  readonly tasks: Tasks;
  readonly service: ClusterDeps;
  readonly member: ClusterMember;
  /** To be called when this node can be reached at the address. */
  join(url: string, capabilities: readonly string[]): Promise<void>;
}

const rolesOf: Readonly<Record<ServerConfig['role'], readonly NodeRole[]>> = {
  master: ['master'],
  data: ['datanode'],
  both: nodeRoles,
};

export async function composeCluster(deps: ClusterComposeDeps): Promise<ClusterComposition> {
  const { config, opened, logger, kv, clock, random, stats } = deps;
  const { nodeId } = config;
  const { rows, nodes, peers } = opened;
  const member = new ClusterMember({
    ...{ kv, rows, nodes, clock, nodeId, stats, isAlone: config.meta === 'level' },
    callOf: (url) => stewardAt(new ClusterClient(transportOver(peers.transportTo(url)))),
    onTrouble(err) {
      if (err === undefined) logger.info('this node takes part in its cluster again');
      else logger.warn({ err }, 'this node cannot take part in its cluster at present');
    },
  });
  deps.monitor.add(membershipCheck(member, rows, clock));
  const tasks = new Tasks({
    ...{ nodeId, kv, rows, clock },
    onFailed: (err) => logger.warn({ err }, 'the progress of a task was not written'),
  });
  await tasks.forgetUnfinished();
  const recovery = new Recovery({
    ...deps,
    onStart: (task) => tasks.begin(recoveryReport(task)),
    onProgress: (task) => tasks.report(recoveryReport(task)),
  });
  const cluster = new MemberCluster({
    ...{ ...deps, nodes, member, nodeId },
    clusterId: await ensureClusterId(kv, random),
    recovery,
    tasks,
    rebalancing: deps.rebalancing ?? new NothingToMove(clock),
  });
  return {
    cluster,
    tasks,
    service: {
      ...{ cluster, nodes, member, nodeId, health: deps.health },
      replicas: () => (rows.get(placementKey) === undefined ? 0 : (settingsIn(rows)?.replicas ?? 0)),
      async locate(hashes) {
        if (deps.locate !== undefined && rows.get(placementKey) !== undefined) return deps.locate(hashes);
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
    ...{ taskId, kind: 'recovery', phase: state, startedAt, recovery },
    ...{ done: verifiedChunks + recovery.lostChunks.length, total: totalChunks },
  };
}

function stewardAt(client: ClusterClient): CoordinatorCalls {
  return {
    heartbeat: (turn, nodeId, stats) => client.heartbeat(nodeId, stats, { stewardTurn: BigInt(turn) }),
    async reports(turn) {
      const nodes = await client.nodes({ stewardTurn: BigInt(turn) });
      return nodes.map(({ nodeId, status, heartbeat }) => ({ nodeId, isSuspect: status === 'suspect', heartbeat }));
    },
  };
}
