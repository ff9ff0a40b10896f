// The entry point of a request worker thread. It serves the connections that the main thread passes to it, and forwards
// the requests that it cannot handle. If it dies, its connections close and the main thread replaces it.

import { type MessagePort, workerData } from 'node:worker_threads';
import type { DiskState } from '../api/common/serving-state.js';
import type { RoutePath } from '../api/http/router.js';
import { createProtocolListener, type ProtocolListener } from '../api/listener/protocol-listener.js';
import { sleep, systemClock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { systemRandom } from '../base/random.js';
import { nodeFileSystem } from '../lib/log/node-file-system.js';
import type { SharedBucket } from '../store/bucket/workers/bucket-calls.js';
import type { SharedDeps } from '../store/cas/main-thread-store.js';
import { Outboards } from '../store/cas/outboards/outboards.js';
import { SharedStore } from '../store/cas/shared-store.js';
import { Leases } from '../store/eviction/leases.js';
import { localChunksFirst } from '../store/replicated/read/local-chunks-first.js';
import { openWorkerStore } from './backend/open-worker-store.js';
import type { WorkerReplication } from './backend/worker-replication.js';
import { openTracing, tracedListeners } from './compose/observers.js';
import { composeWorker, type WorkerConfig } from './compose/worker.js';
import { engineOf } from './config/config.js';
import { createLogger } from './config/logger.js';
import { type OpenedTls, openTls } from './config/tls.js';
import { drainListeners } from './drain.js';
import { cachedLookup } from './threads/cached-lookup.js';
import { Channel, toPlainError } from './threads/channel.js';
import { Forwarder } from './threads/forwarder.js';
import { kvProxy } from './threads/kv-proxy.js';
import { LocalReplicaProxy, replicaKeyRecordsProxy } from './threads/local-replica-proxy.js';
import type { BudgetShares, SharedNumbers } from './threads/shared-numbers.js';
import { receiveSockets } from './threads/socket-port.js';
import type { WorkerChannel } from './threads/worker-services.js';
import { ownThreadPath } from './threads/worker-watch.js';

export interface WorkerStart {
  readonly index: number;
  readonly config: WorkerConfig;
  readonly shared: SharedDeps | SharedBucket;
  readonly numbers: SharedNumbers;
  readonly shares: BudgetShares;
  readonly allPaths: readonly RoutePath[];
  /** The path of the main thread's forwarding socket, for each listen address. */
  readonly forwardingSockets: readonly string[];
  /** Delivers connections, each with the index of its address in `config.listen`. */
  readonly sockets: MessagePort;
  /** The number of connections of each worker, by index. */
  readonly held: Int32Array;
  /** The disk's state at the start. A message could arrive after the first connections. */
  readonly disk: DiskState;
}

async function run(start: WorkerStart): Promise<void> {
  const { index, config, shared, numbers, shares, forwardingSockets, sockets, held: connectionCounts } = start;
  const clock = systemClock;
  const random = systemRandom;
  const logger = createLogger(config.logLevel);
  const tracing = await openTracing({ config, logger, clock, random });
  const tracer = tracing?.tracer;
  const listeners: ProtocolListener[] = [];
  let tls: OpenedTls | undefined;
  let replication: WorkerReplication | undefined;
  const storeOver = await openWorkerStore(shared, { clock, random, tracer }, connectionCounts.length);
  const channel: WorkerChannel = new Channel(workerData.port);
  const store = storeOver(channel);
  const disk = store instanceof SharedStore ? store : undefined;
  const replica = engineOf(config).isShared ? disk : undefined;
  const cluster = () => {
    if (replication !== undefined) return replication.blobs;
    throw new CairnError('unavailable', 'this node cannot reach the other nodes yet');
  };
  const nowhere = { open: async () => undefined };
  const isReplicated = () => Atomics.load(numbers.isReplicated, 0) !== 0;
  replica?.readChunksFrom(localChunksFirst(replica, () => (isReplicated() ? cluster() : nowhere)));
  const { directory, temporaryPrefix } = shared;
  const outboards = new Outboards(
    { open: (hash) => (isReplicated() && replication !== undefined ? replication.blobs : store).open(hash) },
    { fs: nodeFileSystem, directory, clock, random, temporaryPrefix },
  );
  const connections = () => listeners.reduce((sum, listener) => sum + listener.connections(), 0);
  const leases = numbers.leases && new Leases(numbers.leases, channel.proxy('leases').unrecord);
  const reclaimer = disk && channel.proxy('reclaimer');
  const own = replica === undefined ? store : new LocalReplicaProxy(replica, channel, numbers, leases);
  const ownKeyRecords = replica && replicaKeyRecordsProxy(replica.keyRecords, channel.proxy('replicaKeyRecords'));
  const composition = composeWorker({
    config,
    name: String(index + 1),
    store,
    own,
    ownKeyRecords,
    outboards,
    numbers,
    leases,
    reclaimer,
    shares,
    allPaths: start.allPaths,
    channel,
    logger,
    clock,
    random,
    tracer,
    connections,
  });
  composition.serving.disk = start.disk;
  channel.expose('worker', {
    changed: (change) => disk?.changed(change),
    ping() {},
    snapshot: () => composition.metrics.snapshot(),
    reloadCertificates: async () => tls?.files.reload(),
    async setDisk(state) {
      composition.serving.disk = state;
      if (state === 'stalled') for (const listener of listeners) listener.destroy();
    },
    writesSettled: async (...args) => replication?.settled(...args),
    async drain(milliseconds) {
      composition.serving.drain();
      tls?.files.close();
      await drainListeners(listeners, composition.shutdown, clock, milliseconds);
      await composition.settled();
      await replication?.close();
      await outboards.close();
      await store.close();
      await tracing?.close();
    },
  });

  try {
    tls = config.tls && (await openTls(config.tls, clock, logger));
    for (const [at, address] of config.listen.entries()) {
      const forwarder = new Forwarder({
        path: forwardingSockets[at]!,
        clock,
        logger,
        anonymous: composition.anonymous,
        proxies: composition.proxies,
      });
      const listener = createProtocolListener({
        ...tracedListeners(composition.listenersFor(address, forwarder), tracer),
        tls: tls?.end,
        clock,
        logger,
      });
      listeners.push(listener);
    }
    const ended = () => Atomics.sub(connectionCounts, index, 1);
    receiveSockets(sockets, (socket, at) => listeners[at]!.accept(socket), ended);
  } catch (error) {
    channel.notifier('startup').failed(toPlainError(error));
    return;
  }
  channel.notifier('startup').ready(ownThreadPath());
  if (ownKeyRecords === undefined) return;
  // Loaded only in a cluster. Until replication is open, the main thread serves blob requests.
  const { openWorkerReplication } = await import('./backend/worker-replication.js');
  const generationOf = () => Atomics.load(numbers.keyGeneration, 0);
  const tokenOf = cachedLookup({ generationOf, clock }, channel.proxy('cluster').nodeToken);
  while (replication === undefined) {
    try {
      replication = await openWorkerReplication({
        localReplica: own,
        keyRecords: store.keyRecords,
        replicaKeyRecords: ownKeyRecords,
        serving: composition.serving,
        reclaimer,
        kv: kvProxy(channel.proxy('kv')),
        token: () => tokenOf(config.nodeId),
        onBehind: channel.notifier('cluster').onBehind,
        config,
        logger,
        clock,
        random,
        tracer,
      });
    } catch (err) {
      logger.warn({ err }, 'a worker cannot reach the other nodes; retrying');
      await sleep(clock, metadataLimits.followRetryMilliseconds);
    }
  }
  composition.useReplication(replication);
}

await run(workerData as WorkerStart);
