// Wires up the copying of blobs between replicas: the rebalancer, backfills and repair. They share one limit on transfers.

import type { AgentDeps } from '../../api/rpc/services/agent-service.js';
import { Semaphore } from '../../base/async/semaphore.js';
import { formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import type { Task } from '../../base/tasks/task.js';
import type { RecoveryDeps } from '../../cluster/recovery.js';
import type { KvStore } from '../../meta/kv.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import type { StoreChunked } from '../../store/copy/copy-target.js';
import type { StoredForms } from '../../store/copy/stored-forms.js';
import { dataNodes, holdsBlobs } from '../../store/replicated/placement/data-nodes.js';
import { backfillPartition, type MoveDeps } from '../../store/replicated/repair/backfill.js';
import { repairDamage } from '../../store/replicated/repair/damage-repair.js';
import type { RateLimiter } from '../../store/replicated/repair/rate-limiter.js';
import { Rebalancer } from '../../store/replicated/repair/rebalancer.js';
import { repairBlob } from '../../store/replicated/repair/repair-blob.js';
import type { LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import type { ServerConfig } from '../config/config.js';
import type { MainRuntime } from '../config/runtime.js';
import type { ClusterKeyRecords } from './cluster-key-records.js';
import type { ClusterStore } from './cluster-store.js';
import type { PeerAgents } from './peer-agents.js';
import type { ThisNode } from './this-node.js';

export interface ReplicaMovesDeps extends MainRuntime, Pick<PeerAgents, 'onlineAgents' | 'copiesOf'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'compressionAtRest'>;
  readonly kv: KvStore;
  readonly store: LocalStore;
  readonly nodeView: ThisNode;
  readonly cluster: ClusterStore<LocalReplica>;
  readonly clusterKeyRecords: ClusterKeyRecords;
  readonly rateLimiter: RateLimiter;
  hasPreexistingBlobs(): boolean;
}

export interface ReplicaMoves extends Pick<AgentDeps, 'fill' | 'writesSettled'> {
  readonly rebalancer: Pick<Rebalancer, 'isCompared' | 'isOutOfSpace' | 'compareAgain' | 'close'>;
  readonly repair: NonNullable<RecoveryDeps['repair']>;
  addWriter(settled: ReplicatedStore['settled'], gone: AbortSignal): void;
  /** The stored forms of another node's replicas. */
  formsAt(nodeId: string): StoredForms;
  /** From now on, backfills keep chunked blobs chunked. */
  storeChunkedWith(store: StoreChunked): void;
  /** Starts the rebalancer and the repair of damaged replicas. */
  start(): void;
  stopRepair(): Promise<void>;
}

export function replicaMoves(deps: ReplicaMovesDeps): ReplicaMoves {
  const { tasks, clock, random, kv, clusterKeyRecords, rateLimiter, hasPreexistingBlobs } = deps;
  const { map, staleMarks, local, stores, tombstones, replicated } = deps.cluster;
  const { nodes, peers, generation } = deps.nodeView;
  const self = deps.config.nodeId;
  const writers = new Set<ReplicatedStore['settled']>([(...args) => replicated.settled(...args)]);
  const writesSettled: ReplicatedStore['settled'] = async (...args) => {
    await Promise.all(Array.from(writers, (settled) => settled(...args)));
  };
  const formsAt = (nodeId: string): StoredForms => {
    const call = <T>(request: (forms: StoredForms) => Promise<T>) =>
      stores.call(nodeId, () => request(deps.copiesOf(nodeId)));
    return {
      describe: (digests) => call((forms) => forms.describe(digests)),
      readFrames: (pieces) => call((forms) => forms.readFrames(pieces)),
    };
  };
  const isExpected = (nodeId: string) =>
    dataNodes(nodes.list(), clock.now()).some((node) => node.nodeId === nodeId && node.use !== 'lost');
  let storeChunked: StoreChunked | undefined;
  const moveDeps: MoveDeps = {
    formsAt,
    acceptedForms: () => ({ takesFrames: deps.config.compressionAtRest, storeChunked }),
    map,
    nodes: stores,
    local,
    staleMarks,
    tombstones,
    clock,
    random,
    replicated,
    hasPreexistingBlobs,
    keyRecords: clusterKeyRecords.partitions,
    throttle: (...bytes) => rateLimiter.take(...bytes),
    transfers: new Semaphore(clusterLimits.copiesConcurrencyMax),
    readMany: (nodeId, digests) => stores.call(nodeId, () => peers.storeOf(nodeId).readMany(digests)),
    isExpected,
    onKeptDespiteTombstone: (hash) =>
      deps.logger.warn(
        { blob: formatHash(hash) },
        'keeping a deleted blob that seems to have been stored again: if no client has stored it, delete it again',
      ),
    async writesSettled(blobs) {
      const { placementRevision } = map;
      // An offline node has no writes in flight.
      await Promise.all([
        writesSettled(blobs, placementRevision),
        ...deps.onlineAgents().map((agent) => agent.awaitWrites(blobs, placementRevision)),
      ]);
    },
  };
  const rebalancer = new Rebalancer({
    ...moveDeps,
    kv,
    needsComparison: generation?.needsComparison ?? false,
    onInPlace: () => nodes.setCapability(self, holdsBlobs, false),
    tasks,
  });
  let repairing: Task | undefined;

  return {
    rebalancer,
    formsAt,
    storeChunkedWith(store) {
      storeChunked = store;
    },
    repair: (chunk, signal) => repairBlob(moveDeps, chunk, signal),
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
    start() {
      rebalancer.start();
      repairing = repairDamage({ ...moveDeps, store: deps.store, tasks });
    },
    async stopRepair() {
      await repairing?.close();
    },
  };
}
