// Wires up replication on the main thread: the replicated store, two-phase deletes, the rebalancer, repair and the
// placement controller. Until the cluster has its first placement, a node that already stores blobs serves them
// unreplicated, and an empty node refuses writes.

import type { AgentDeps } from '../../api/rpc/services/agent-service.js';
import { Semaphore } from '../../base/async/semaphore.js';
import { untilTrue } from '../../base/async/until-true.js';
import type { BlobStore } from '../../base/blob-store.js';
import { sleep } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { AgentClient } from '../../client/services/agent-client.js';
import type { Cluster, LocatedReplica } from '../../cluster/cluster.js';
import type { ClusterMember } from '../../cluster/cluster-member.js';
import type { Rebalancing } from '../../cluster/rebalancing.js';
import { isIntactIn, type RecoveryDeps } from '../../cluster/recovery.js';
import { settingsIn } from '../../cluster/settings.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { replicaBase } from '../../store/gc/durable-lease-store.js';
import type { Leases } from '../../store/gc/leases.js';
import { holdersOf, TwoPhaseDeletes } from '../../store/replicated/delete/two-phase-delete.js';
import { cacheCapabilities, checkCacheSettings } from '../../store/replicated/placement/cache-settings.js';
import { clientNodes, supportsTwoPhaseDelete } from '../../store/replicated/placement/client-nodes.js';
import { dataNodes, holdsBlobs, writesTombstones } from '../../store/replicated/placement/data-nodes.js';
import type { FollowedMap } from '../../store/replicated/placement/followed-map.js';
import { countMoves } from '../../store/replicated/placement/partition-moves.js';
import { partitionOf, placementKey } from '../../store/replicated/placement/placement.js';
import { PlacementController, type PlacementState } from '../../store/replicated/placement/placement-controller.js';
import { needsRepair, type PlacementTarget } from '../../store/replicated/placement/placement-target.js';
import { currentReplicasMin } from '../../store/replicated/quorum/replica-set.js';
import { locateReplicas } from '../../store/replicated/read/locate-replicas.js';
import { backfillPartition, type MoveDeps } from '../../store/replicated/repair/backfill.js';
import { repairDamage } from '../../store/replicated/repair/damage-repair.js';
import { RateLimiter } from '../../store/replicated/repair/rate-limiter.js';
import { Rebalancer } from '../../store/replicated/repair/rebalancer.js';
import { repairBlob } from '../../store/replicated/repair/repair-blob.js';
import { ReplicaRebalancing } from '../../store/replicated/repair/replica-rebalancing.js';
import type { DeleteParticipant } from '../../store/replicated/replica/delete-participant.js';
import { LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import { UnreplicatedStore } from '../../store/replicated/unreplicated-store.js';
import type { ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';
import type { ThisNode } from '../open/this-node.js';
import { type ClusterKeyRecords, clusterKeyRecordsOf } from './cluster-key-records.js';
import { clusterStore } from './cluster-store.js';

export interface ReplicationDeps extends Runtime {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'raft' | 'cache'>;
  readonly kv: KvStore;
  /** The store on this node's disk. */
  readonly store: LocalStore;
  /** The leases that this node has granted. Undefined unless it is a cache. */
  readonly leases: Leases | undefined;
  readonly pendingDeletesCount: Int32Array;
  readonly nodeView: ThisNode;
  /** The members of the Raft group. Undefined if the metadata is in etcd. */
  readonly members: Pick<Members, 'list' | 'requireReplicas'> | undefined;
  /** Called once, when this node switches from the unreplicated store to the replicated one. */
  readonly onReplicated: () => void;
  /** Returns the blobs that a client or a write in flight on this node holds. */
  findHeld(blobs: readonly BlobHash[]): Promise<BlobHash[]>;
}

export interface Replication extends Pick<AgentDeps, 'fill' | 'writesSettled' | 'swept' | 'keyRecords' | 'take'> {
  readonly repair: NonNullable<RecoveryDeps['repair']>;
  locate(blobs: readonly BlobHash[]): Promise<LocatedReplica[][]>;
  readonly rebalancing: Rebalancing;
  readonly replicaInfo: Pick<Cluster, 'replicasMin' | 'replicasOf'>;
  /** The local replica, which this node and its peers call. */
  readonly local: LocalReplica;
  /** Registers another thread's `ReplicatedStore.settled`, until `gone` aborts. */
  addWriter(settled: ReplicatedStore['settled'], gone: AbortSignal): void;
  readonly spread: ReplicatedStore['spread'];
  /** The blobs of the whole cluster. Closing it closes the local store. */
  readonly store: BlobStore;
  /** The key records of the whole cluster. Use them only while `isReplicated` is true. */
  readonly clusterKeyRecords: ClusterKeyRecords;
  readonly listCandidates: BlobStore['list'];
  readonly isReplicated: boolean;
  /** False after a crash, until this node has compared its partitions with the other replicas. */
  readonly isCompared: boolean;
  readonly map: FollowedMap;
  /** Extends a client's hold on this node to all other online nodes, until the returned function is called. */
  shareHold(): Promise<() => void>;
  readonly sweeps: TwoPhaseDeletes;
  /** Throws `unavailable` for an unknown node. */
  agentOf(nodeId: string): AgentClient;
  /** The capabilities that this node registers when it joins. */
  readonly capabilities: readonly string[];
  /** Call this after the node has joined. Resolves when the cluster has a placement, or after a timeout. */
  start(member: Pick<ClusterMember, 'term' | 'compare' | 'known' | 'whenJoined'>): Promise<void>;
  /** Call this before the node leaves the cluster. */
  close(): Promise<void>;
}

export async function openReplication(deps: ReplicationDeps): Promise<Replication> {
  const { config, logger, clock, random, kv, onReplicated } = deps;
  const { rows, nodes, peers, generation } = deps.nodeView;
  const self = config.nodeId;
  const { map, staleMarks, local, stores, tombstones, replicated, clients } = clusterStore({
    ...deps,
    localReplica: (map, staleMarks) =>
      new LocalReplica({
        ...{
          store: replicaBase(deps.store, deps.leases),
          map,
          clock,
          leases: deps.leases,
          pendingDeletesCount: deps.pendingDeletesCount,
        },
        onDeleteLost: (blobs) => staleMarks.mark(() => holdersOf(map.placement, blobs)),
      }),
  });
  const agentAt = (url: string) => new AgentClient(transportOver(peers.transportTo(url)));
  const agentOf = (nodeId: string) => {
    const node = nodes.find(nodeId);
    if (node === undefined) throw new CairnError('unavailable', `the address of node ${nodeId} is unknown`);
    return agentAt(node.url);
  };
  const clusterKeyRecords = clusterKeyRecordsOf({
    ...{ keyRecords: deps.store.keyRecords, map, staleMarks, blobs: replicated, clock, nodeOf: agentOf },
  });
  const participant: DeleteParticipant = {
    prepare: (...sweep) => local.prepare(...sweep),
    commit: (...sweep) => local.commit(...sweep),
    findHeld: (blobs) => deps.findHeld(blobs),
  };
  const sweeps = new TwoPhaseDeletes({
    ...{ map, staleMarks, tombstones, clock, random, changes: replicated.changes },
    async clientNodes() {
      const members = (await deps.members?.list()) ?? [];
      return clientNodes(
        nodes.list(),
        members.map(({ name }) => name),
      );
    },
    nodeOf: (nodeId) => (nodeId === self ? participant : agentOf(nodeId)),
  });
  /** Undefined while the cluster has no settings, or no node that accepts replicas. */
  const placementTarget = (): PlacementTarget | undefined => {
    const settings = settingsIn(rows);
    const candidates = dataNodes(nodes.list(), clock.now());
    if (settings === undefined || !candidates.some(({ use }) => use === 'open')) return undefined;
    return {
      nodes: candidates,
      replicationFactor: settings.replicas,
      isStale: (nodeId, partition) => map.isStale(nodeId, partition),
      backfillsPerNodeMax: limits.backfillsAssignedCountMax,
    };
  };
  const rebalancing = new ReplicaRebalancing({
    ...{ kv, rows, clock },
    countMoves() {
      const target = placementTarget();
      return target === undefined || rows.get(placementKey) === undefined ? 0 : countMoves(map.placement, target);
    },
    isHandingOff() {
      const isDraining = (nodeId: string) => nodes.find(nodeId)?.state === 'draining';
      return map.placement.partitions.some(
        ({ replicas, leaving }) => replicas.some(isDraining) || leaving.some((nodeId) => map.isUp(nodeId)),
      );
    },
    blobsPerGroup: async () => (await replicated.usage()).blobs / map.placement.partitions.length,
  });
  const rateLimiter = new RateLimiter(clock, () => {
    const rate = rebalancing.bytesPerSecond;
    const target = rate === undefined ? undefined : placementTarget();
    // A node that rebuilds a lost replica may have to finish its other moves first, so repair lifts the throttle for
    // all.
    if (rate === undefined || target === undefined || needsRepair(map.placement, target)) return undefined;
    const dataNodesCount = nodes.list().filter(({ isOnline, roles }) => isOnline && roles.includes('datanode')).length;
    return rate / Math.max(1, dataNodesCount);
  });
  const writers = new Set<ReplicatedStore['settled']>([(...args) => replicated.settled(...args)]);
  const writesSettled: ReplicatedStore['settled'] = async (...args) => {
    await Promise.all(Array.from(writers, (settled) => settled(...args)));
  };
  // A former replica that rejoins after it was forgotten must not contribute its blobs: they may have been deleted
  // since.
  const wasReplica = generation?.isReplica === true && settingsIn(rows) !== undefined;
  const hasPreexistingBlobs = () => !wasReplica && nodes.find(self)?.capabilities.includes(holdsBlobs) !== false;
  const isInPlacement = map.placement.partitions.some(({ replicas, joining, leaving }) =>
    [...replicas, ...joining, ...leaving].includes(self),
  );
  // Whether this node has blobs from before it joined. A node that is in the placement, and was registered without such
  // blobs, received all its blobs from other nodes.
  const isHolder =
    !wasReplica &&
    (!isInPlacement || hasPreexistingBlobs()) &&
    (settingsIn(rows) === undefined || (await deps.store.list({ limit: 1 })).length > 0);
  const moveDeps: MoveDeps = {
    ...{ map, nodes: stores, local, staleMarks, tombstones, clock, random, replicated, hasPreexistingBlobs },
    keyRecords: clusterKeyRecords.partitions,
    throttle: (...bytes) => rateLimiter.take(...bytes),
    transfers: new Semaphore(limits.copiesConcurrencyMax),
    readMany: (nodeId, digests) => stores.call(nodeId, () => peers.storeOf(nodeId).readMany(digests)),
    isExpected: (nodeId) =>
      dataNodes(nodes.list(), clock.now()).some((node) => node.nodeId === nodeId && node.use !== 'lost'),
    async writesSettled(blobs) {
      const { placementRevision } = map;
      // An offline node has no writes in flight.
      const others = nodes.list().filter(({ nodeId, isOnline }) => isOnline && nodeId !== self);
      await Promise.all([
        writesSettled(blobs, placementRevision),
        ...others.map(({ url }) => agentAt(url).awaitWrites(blobs, placementRevision)),
      ]);
    },
  };
  const rebalancer = new Rebalancer({
    ...moveDeps,
    kv,
    needsComparison: generation?.needsComparison ?? false,
    onInPlace: () => nodes.dropCapability(self, holdsBlobs),
    onFailed: (err) => logger.warn({ err }, 'rebalancing failed; retrying'),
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

  let sharedHoldsCount = 0;
  const openedAt = clock.monotonic();
  /** Whether initial members have yet to register. Waiting for them lets the first placement cover all of them. */
  const awaitsInitialMembers = () =>
    rows.get(placementKey) === undefined &&
    nodes.list().length < config.raft.initialMembers.length &&
    clock.monotonic() - openedAt < limits.bootstrapMillisecondsMax;

  const stopping = new AbortController();
  let repairing: Promise<void> | undefined;

  let controller: PlacementController | undefined;
  const stateFor = (term: number | undefined): PlacementState | undefined => {
    const target = placementTarget();
    if (term === undefined || target === undefined || !map.isCurrent || awaitsInitialMembers()) return undefined;
    const holders = nodes.list().filter(({ capabilities }) => capabilities.includes(holdsBlobs));
    return {
      ...{ row: rows.get(placementKey), placement: map.placement, reports: map.reports, target },
      holders: holders.map(({ nodeId }) => nodeId),
    };
  };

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
      return rebalancer.isCompared;
    },
    get isReplicated() {
      return isReplicated;
    },
    async shareHold() {
      // Without a shared hold, a client that continues on another node may have to upload a blob again.
      if (sharedHoldsCount === limits.holdsSharedCountMax) return () => {};
      sharedHoldsCount++;
      const ended = new AbortController();
      const others = isReplicated ? nodes.list().filter(({ nodeId, isOnline }) => isOnline && nodeId !== self) : [];
      // Failures are ignored: a client cannot write through a node that does not respond.
      const sharing = Promise.allSettled(others.map(({ url }) => agentAt(url).shareHold(ended.signal)));
      await Promise.race([sharing, sleep(clock, limits.holdSharedMillisecondsMax)]);
      return () => {
        sharedHoldsCount--;
        ended.abort();
      };
    },
    listCandidates: (options) =>
      isReplicated ? replicated.list({ ...options, everywhere: true }) : unreplicated.list(options),
    clusterKeyRecords,
    keyRecords: () => clusterKeyRecords.local,
    sweeps,
    agentOf,
    swept: () => participant,
    take: (...blob) => local.write(...blob),
    capabilities: [
      supportsTwoPhaseDelete,
      writesTombstones,
      ...(isHolder ? [holdsBlobs] : []),
      ...cacheCapabilities(config.cache?.keepSeconds),
    ],
    async fill(partition, signal, onProgress) {
      if (!map.placement.partitions[partition]?.replicas.includes(self)) {
        throw new CairnError('failed_precondition', `this node is not a replica of partition ${partition}`);
      }
      for await (const progress of backfillPartition(moveDeps, partition, signal)) onProgress(progress);
    },
    writesSettled,
    addWriter(settled, gone) {
      writers.add(settled);
      gone.addEventListener('abort', () => writers.delete(settled));
    },
    spread: (...written) => replicated.spread(...written),
    async repair(chunk, signal) {
      if (isReplicated) return repairBlob(moveDeps, chunk, signal);
      return { isIntact: await isIntactIn(deps.store, chunk, signal), mendedCopies: 0 };
    },
    async start(member) {
      controller = new PlacementController({
        ...{ kv, clock },
        state: () => stateFor(member.term),
        compare: () => member.compare(),
        beginsPlacing: async () => deps.members?.requireReplicas(),
        onFailed: (err) => logger.warn({ err }, 'placement update failed; retrying'),
      });
      map.onChange(() => {
        controller?.reconcile();
        // If this fails, the next change of the map retries it.
        if (member.term !== undefined) rebalancing.endIfDone().catch(() => {});
      });
      controller.reconcile();
      member.whenJoined(() => {
        rebalancer.start();
        const onFailed = (err: unknown) => logger.warn({ err }, 'repair of damaged replicas failed; retrying');
        repairing = repairDamage({ ...moveDeps, store: deps.store, onFailed }, stopping.signal);
        generation?.start({
          changesCount: () => local.changesCount + clusterKeyRecords.local.changesCount,
          isReplica: () => isReplicated && !hasPreexistingBlobs(),
        });
      });
      if (settingsIn(rows) === undefined) return;
      const keepSeconds = config.cache?.keepSeconds;
      await checkCacheSettings({ self, keepSeconds, nodes, known: () => member.known(), clock });
      const isPlaced = () => map.placement.partitions.every(({ replicas }) => replicas.length > 0);
      await untilTrue(isPlaced, (listener) => map.onChange(listener), clock, limits.firstPlacementMillisecondsMax);
    },
    async close() {
      unsubscribe();
      stopping.abort();
      await repairing;
      await controller?.close();
      await rebalancer.close();
      await clients.close();
      await generation?.close(rebalancer.isCompared);
      map.close();
    },
  };
}
