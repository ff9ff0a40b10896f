// Wires up replication on the main thread: the replicated store, two-phase deletes, the rebalancer, repair and the
// placement controller. Until the cluster has its first placement, a node that already stores blobs serves them
// unreplicated, and an empty node refuses writes.

import type { ServingState } from '../../api/common/serving-state.js';
import type { AgentDeps } from '../../api/rpc/services/agent-service.js';
import { untilTrue } from '../../base/async/until-true.js';
import type { BlobHash } from '../../base/digest.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { AgentClient } from '../../client/services/agent-client.js';
import type { Cluster, LocatedReplica } from '../../cluster/cluster.js';
import type { ClusterMember } from '../../cluster/cluster-member.js';
import type { Rebalancing } from '../../cluster/rebalancing.js';
import { isIntactIn, type RecoveryDeps } from '../../cluster/recovery.js';
import { settingsIn } from '../../cluster/settings.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { replicaBase } from '../../store/eviction/durable-lease-store.js';
import type { Leases } from '../../store/eviction/leases.js';
import { holdersOf, TwoPhaseDeletes } from '../../store/replicated/delete/two-phase-delete.js';
import { cacheCapabilities, checkCacheSettings } from '../../store/replicated/placement/cache-settings.js';
import { clientNodes } from '../../store/replicated/placement/client-nodes.js';
import { holdsBlobs } from '../../store/replicated/placement/data-nodes.js';
import { replicasOfSharedAddress, sharedReplicasOf } from '../../store/replicated/placement/doubtful-replicas.js';
import type { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import { partitionOf, placementKey } from '../../store/replicated/placement/placement.js';
import { currentReplicasMin } from '../../store/replicated/quorum/replica-set.js';
import { locateReplicas } from '../../store/replicated/read/locate-replicas.js';
import type { DeleteParticipant } from '../../store/replicated/replica/delete-participant.js';
import { LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import { UnreplicatedStore } from '../../store/replicated/unreplicated-store.js';
import type { ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import { type ClusterKeyRecords, clusterKeyRecordsOf } from './cluster-key-records.js';
import { clusterStore } from './cluster-store.js';
import { holdSharer } from './hold-sharer.js';
import { peerAgents } from './peer-agents.js';
import { type Coordinating, placementControl } from './placement-control.js';
import { preexistingBlobs } from './preexisting-blobs.js';
import { type ReplicaMoves, replicaMoves } from './replica-moves.js';
import type { ThisNode } from './this-node.js';
import { throttledRebalancing } from './throttled-rebalancing.js';

/** How long a starting node waits for the cluster's first placement. */
const firstPlacementMillisecondsMax = 15_000;

export interface ReplicationDeps extends MainRuntime {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'raft' | 'cache' | 'compressionAtRest'>;
  readonly kv: KvStore;
  readonly serving: Pick<ServingState, 'disk'>;
  /** The store on this node's disk. */
  readonly store: LocalStore;
  /** The leases that this node has granted. Undefined unless it is a cache. */
  readonly leases: Leases | undefined;
  readonly reclaimer?: DiskReclaimer | undefined;
  readonly pendingDeletesCount: Int32Array;
  readonly nodeView: ThisNode;
  /** The members of the Raft group. Undefined if the metadata is in etcd. */
  readonly members: Pick<Members, 'list' | 'requireReplicas'> | undefined;
  /** Called once, when this node switches from the unreplicated store to the replicated one. */
  readonly onReplicated: () => void;
  /** Returns the blobs that a client or a write in flight on this node holds. */
  findHeld(blobs: readonly BlobHash[], areStandalone?: boolean): Promise<BlobHash[]>;
}

export interface Replication
  extends Pick<AgentDeps, 'fill' | 'writesSettled' | 'swept' | 'keyRecords' | 'take'>,
    Pick<ReplicaMoves, 'formsAt' | 'storeChunkedWith'> {
  readonly repair: NonNullable<RecoveryDeps['repair']>;
  locate(blobs: readonly BlobHash[]): Promise<LocatedReplica[][]>;
  readonly rebalancing: Rebalancing;
  readonly replicaInfo: Pick<Cluster, 'replicasMin' | 'replicasOf'>;
  /** The local replica, which this node and its peers call. */
  readonly local: LocalReplica;
  /** Registers another thread's `ReplicatedStore.settled`, until `gone` aborts. */
  addWriter(settled: ReplicatedStore['settled'], gone: AbortSignal): void;
  readonly spread: ReplicatedStore['spread'];
  readonly writeEach: ReplicatedStore['writeEach'];
  /** The blobs of the whole cluster. Closing it closes the local store. */
  readonly store: BlobStore;
  /** The key records of the whole cluster. Use them only while `isReplicated` is true. */
  readonly clusterKeyRecords: ClusterKeyRecords;
  readonly listCandidates: BlobStore['list'];
  readonly isReplicated: boolean;
  /** False after a crash or a change of address, until this node has compared its partitions with the other replicas. */
  readonly isCompared: boolean;
  /** Whether a backfill has recently failed for lack of space. */
  readonly isOutOfSpace: boolean;
  /** Records that a replica has run out of its allowance on some thread. `behindAt` has the monotonic times. */
  onBehind(nodeId: string): void;
  readonly behindAt: ReadonlyMap<string, number>;
  readonly map: FollowedMap;
  /** Extends a client's hold on this node to all other online nodes, until the returned function is called. */
  shareHold(): Promise<() => void>;
  readonly sweeps: TwoPhaseDeletes;
  /** Throws `unavailable` for an unknown node. */
  agentOf(nodeId: string): AgentClient;
  /** Starts the repair of the changes that another node may have acknowledged at the node's old address. */
  beforeAddressChange(nodeId: string): Promise<void>;
  /** The capabilities that this node registers when it joins. */
  readonly capabilities: readonly string[];
  /** Call this after the node has joined. Resolves when the cluster has a placement, or after a timeout. */
  start(member: Coordinating & Pick<ClusterMember, 'known' | 'whenJoined'>): Promise<void>;
  /** Call this before the node leaves the cluster. */
  close(): Promise<void>;
}

export async function openReplication(deps: ReplicationDeps): Promise<Replication> {
  const { config, clock, random, onReplicated } = deps;
  const { rows, nodes, generation } = deps.nodeView;
  const self = config.nodeId;
  const behindAt = new Map<string, number>();
  const onBehind = (nodeId: string) => void behindAt.set(nodeId, clock.monotonic());
  const cluster = clusterStore({
    ...deps,
    onBehind,
    localReplica: (map, staleMarks) =>
      new LocalReplica({
        store: replicaBase(deps.store, deps.leases),
        map,
        clock,
        leases: deps.leases,
        pendingDeletesCount: deps.pendingDeletesCount,
        onDeleteLost: (blobs) => staleMarks.mark(() => holdersOf(map.placement, blobs)),
      }),
  });
  const { map, staleMarks, local, stores, tombstones, replicated, clients } = cluster;
  // A node that starts with damaged blobs, as after a copy without `large/`, is not current until it is backfilled.
  await staleMarks
    .mark(() => (deps.store.damagedCount > 0 ? sharedReplicasOf(map.placement, self) : []))
    .catch((err: unknown) => deps.logger.warn({ err }, 'marking this node as stale for its damaged blobs failed'));
  const { agentOf, copiesOf, onlineAgents } = peerAgents(self, deps.nodeView);
  const clusterKeyRecords = clusterKeyRecordsOf({
    keyRecords: deps.store.keyRecords,
    map,
    staleMarks,
    blobs: replicated,
    clock,
    lag: stores.lag,
    // A Raft member applies only the changes that it has synced.
    areMarksLate: () => deps.members !== undefined && deps.serving.disk !== 'ok',
    nodeOf: agentOf,
  });
  const participant: DeleteParticipant = {
    prepare: (...sweep) => local.prepare(...sweep),
    commit: (...sweep) => local.commit(...sweep),
    findHeld: (blobs, areStandalone) => deps.findHeld(blobs, areStandalone),
  };
  const sweeps = new TwoPhaseDeletes({
    map,
    staleMarks,
    tombstones,
    clock,
    random,
    lag: stores.lag,
    changes: replicated.changes,
    async clientNodes() {
      const members = (await deps.members?.list()) ?? [];
      return clientNodes(
        nodes.list(),
        members.map(({ name }) => name),
      );
    },
    nodeOf: (nodeId) => (nodeId === self ? participant : agentOf(nodeId)),
  });
  const { rebalancing, rateLimiter } = throttledRebalancing(deps, cluster);
  const { isHolder, hasPreexistingBlobs } = await preexistingBlobs(deps, map);
  const moves = replicaMoves({
    ...deps,
    cluster,
    clusterKeyRecords,
    rateLimiter,
    onlineAgents,
    copiesOf,
    hasPreexistingBlobs,
  });

  let isReplicated = false;
  const checkReplicated = () => {
    if (isReplicated || (isHolder && rows.get(placementKey) === undefined)) return;
    isReplicated = true;
    onReplicated();
  };
  const unsubscribe = map.onChange(checkReplicated);
  checkReplicated();
  const unreplicated = new UnreplicatedStore({
    store: deps.store,
    isReplicated: () => isReplicated,
    others: replicated,
  });
  const current = () => (isReplicated ? clients : unreplicated);

  const placement = placementControl(deps, map, rebalancing);

  return {
    rebalancing,
    locate: (blobs) => locateReplicas({ map, nodes: stores, clock }, blobs),
    replicaInfo: {
      replicasMin: () => (isReplicated ? currentReplicasMin(map) : 1),
      replicasOf: (blob) =>
        isReplicated ? map.placement.partitions[partitionOf(map.placement, blob)]!.replicas : [self],
    },
    local,
    map,
    store: {
      stat: (...args) => current().stat(...args),
      open: (hash) => current().open(hash),
      write: (...blob) => current().write(...blob),
      writeMany: (...blobs) => current().writeMany(...blobs),
      delete: (...blobs) => current().delete(...blobs),
      list: (options) => current().list(options),
      usage: () => current().usage(),
      close: () => deps.store.close(),
    },
    get isCompared() {
      return moves.rebalancer.isCompared;
    },
    get isOutOfSpace() {
      return moves.rebalancer.isOutOfSpace;
    },
    onBehind,
    behindAt,
    get isReplicated() {
      return isReplicated;
    },
    shareHold: holdSharer(clock, () => (isReplicated ? onlineAgents() : [])),
    listCandidates: (options) =>
      isReplicated ? replicated.list({ ...options, everywhere: true }) : unreplicated.list(options),
    clusterKeyRecords,
    keyRecords: () => clusterKeyRecords.local,
    sweeps,
    agentOf,
    async beforeAddressChange(nodeId) {
      await staleMarks.mark(() => replicasOfSharedAddress(map.placement, nodes.list(), nodeId));
      if (nodeId === self) moves.rebalancer.compareAgain();
    },
    swept: () => participant,
    take: (...blob) => cluster.admitting.write(...blob),
    capabilities: [...(isHolder ? [holdsBlobs] : []), ...cacheCapabilities(config.cache?.keepSeconds)],
    fill: moves.fill,
    formsAt: moves.formsAt,
    storeChunkedWith: moves.storeChunkedWith,
    writesSettled: moves.writesSettled,
    addWriter: moves.addWriter,
    spread: (...written) => replicated.spread(...written),
    writeEach: (...blob) => replicated.writeEach(...blob),
    async repair(chunk, signal) {
      if (isReplicated) return moves.repair(chunk, signal);
      return { isIntact: await isIntactIn(deps.store, chunk, signal), mendedCopies: 0 };
    },
    async start(member) {
      placement.start(member);
      member.whenJoined(() => {
        moves.start();
        generation?.start({
          changesCount: () => local.changesCount + clusterKeyRecords.local.changesCount,
          isReplica: () => isReplicated && !hasPreexistingBlobs(),
        });
      });
      if (settingsIn(rows) === undefined) return;
      const keepSeconds = config.cache?.keepSeconds;
      await checkCacheSettings({ self, keepSeconds, nodes, known: () => member.known(), clock });
      const isPlaced = () => map.placement.partitions.every(({ replicas }) => replicas.length > 0);
      await untilTrue(isPlaced, (listener) => map.onChange(listener), clock, firstPlacementMillisecondsMax);
    },
    async close() {
      unsubscribe();
      await moves.stopRepair();
      await placement.close();
      await moves.rebalancer.close();
      await clients.close();
      await generation?.close(moves.rebalancer.isCompared);
      map.close();
    },
  };
}
