// The composition root of the main thread: builds the server from the backend up to the request handlers, one step per
// paragraph. It opens no listener, and has no defaults (see `config/config.ts`). Resources are closed in reverse order,
// also when a later step fails.

import type { Accounts } from '../../api/auth/accounts.js';
import { Links } from '../../api/auth/links.js';
import { type DiskState, ServingState } from '../../api/common/serving-state.js';
import { meteredCache } from '../../api/metrics/cache-metrics.js';
import { EngineTallies } from '../../api/metrics/counters.js';
import { createMetrics, type Metrics, type Snapshot } from '../../api/metrics/metrics.js';
import { TransportTokens } from '../../api/rpc/call/transport-tokens.js';
import { LastBackup } from '../../backup/last-backup.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import { type Closers, closingOnFailure } from '../../base/async/closers.js';
import { Listeners } from '../../base/async/listeners.js';
import { withAgreedTime } from '../../base/clock.js';
import { kib } from '../../base/units.js';
import { AgreedClock } from '../../cluster/agreed-clock.js';
import { ClockQueries } from '../../cluster/clock-queries.js';
import type { CallTracer } from '../../lib/trace/call-tracer.js';
import { shareEvictedKeys } from '../../names/cache-key/evicted-keys.js';
import { sumOfCounts } from '../../names/file/file-counts.js';
import { storedSizes } from '../../savings/stored-sizes.js';
import { openCache } from '../backend/open-cache.js';
import { DeleteVoter, type OpenStorage } from '../backend/open-storage.js';
import { guardPermanentBlobs } from '../backend/permanent-blobs.js';
import { ReleaseGate, refuseOldNodes, releaseCapabilities } from '../backend/release-gate.js';
import { takesChunked } from '../backend/replicated-savings.js';
import { openThisNode } from '../backend/this-node.js';
import { accessWarnings } from '../config/access-warnings.js';
import type { ServerConfig } from '../config/config.js';
import { engineOf } from '../config/config.js';
import { followIssuers, type ReadIssuers } from '../config/follow-issuers.js';
import { newTaskRunner, type Runtime } from '../config/runtime.js';
import { settingCapabilities } from '../config/shared-settings.js';
import {
  accessCheck,
  clientAccountCheck,
  credentialsCheck,
  issuersReloadCheck,
  lockoutCheck,
} from '../health/access-check.js';
import { clockCheck } from '../health/clock-check.js';
import { type Finding, HealthMonitor } from '../health/health-monitor.js';
import { quotaCheck } from '../health/quota-check.js';
import { followMaintenance, maintenanceGuard } from '../threads/maintenance.js';
import { newSharedNumbers } from '../threads/shared-numbers.js';
import type { Sharing } from '../threads/worker-services.js';
import { openTier } from '../tier/open-tier.js';
import { composeAccounts } from './accounts.js';
import { type CacheKeysComposition, composeCacheKeys, composeKeyScanner, openEvictedKeys } from './cache-keys.js';
import { whenCacheMustRestart } from './cache-losses.js';
import { watchCertificates } from './certificates.js';
import { clockPeers } from './cluster.js';
import { composeGateways, composeTierCalls } from './gateways.js';
import { composeHandlers, type Handlers } from './handlers.js';
import { composeHealth, composeHistory, diskReporter, watchFiles } from './health.js';
import { composeNames, countingNameChanges } from './names.js';
import { openNamespaces } from './namespaces.js';
import { openAuditLog } from './observers.js';
import { composeRetention, composeTrust } from './retention.js';

export interface ComposeDeps extends Runtime {
  readonly config: ServerConfig;
  readonly openStorage: OpenStorage;
  /** See `ShutdownDeadline`. */
  readonly shutdownDeadline?: AbortSignal | undefined;
  /** Undefined if tracing is off. */
  readonly tracer: CallTracer | undefined;
  /** The number of open connections, on all listeners. */
  connections(): number;
  workerConnections(): number;
  /** The metrics of all workers. */
  workerSnapshots(): Promise<readonly Snapshot[]>;
  /** Workers that have died since the start. */
  workerDeaths(): number;
  /** In monotonic time. Undefined if no worker has died. */
  lastWorkerDeathAt(): number | undefined;
  /** The numbers of the workers that do not respond. */
  silentWorkers(): readonly number[];
  onWaiting(peers: readonly string[], fault?: Finding): void;
  onDiskChange(state: DiskState): void;
}

export interface Composition extends Pick<Handlers, 'settled' | 'shutdown' | 'listenersFor'> {
  /** The state and services for workers. Undefined if the backend does not support workers. */
  readonly sharing: Sharing | undefined;
  readonly accounts: Pick<Accounts, 'exist'>;
  /** Polls the settings of the OIDC issuers from now on. The result reloads them immediately, and never rejects. */
  followIssuers(read: ReadIssuers): () => Promise<void>;
  /** Does nothing without peer certificates. Never rejects. */
  reloadCertificates(): Promise<void>;
  /** Joins the cluster. Call it once the node is reachable at `url`. */
  join(url: string): Promise<void>;
  readonly serving: ServingState;
  /** Resolves when only a restart can help. */
  readonly failed: Promise<Error>;
  /** Closes the store and everything that is built on it. */
  close(): Promise<void>;
}

export function compose(deps: ComposeDeps): Promise<Composition> {
  return closingOnFailure((closers) => composeWith(deps, closers));
}

/**
 * Three resources close later than the reverse order would have them, so their places are reserved:
 * 1. `clusterClosers`: the node leaves its cluster only after replication has stopped.
 * 2. `stackClosers`: closing the store stack also closes the store, which `Storage` wants closed after the metadata.
 * 3. `afterStore`: the evicted keys are saved with the log's final position, which only a closed store has.
 */
async function composeWith(deps: ComposeDeps, closers: Closers): Promise<Composition> {
  const agreedClock = new AgreedClock(deps.clock);
  const clock = withAgreedTime(deps.clock, () => agreedClock.read());
  const { logger, random, tracer, connections, workerSnapshots, lastWorkerDeathAt, silentWorkers } = deps;
  const tier = deps.config.upstream && (await openTier(deps.config, deps.config.upstream, deps));
  closers.add(() => tier?.upstream.close());
  deps.shutdownDeadline?.addEventListener('abort', () => tier?.upstream.close());
  const config = tier?.config ?? deps.config;
  const auditLog = config.auditLog === undefined ? undefined : await openAuditLog(config.auditLog, config.data, deps);
  closers.add(() => auditLog?.close());
  const audit = auditLog?.record.bind(auditLog);
  const serving = new ServingState();
  const tasks = newTaskRunner(deps);
  const common = { config, logger, clock, random, tasks, tracer, serving };
  const monitor = new HealthMonitor({ nodeId: config.nodeId, serving, clock });
  closers.add(() => monitor.close());
  const cache = openCache(common);
  const numbers = newSharedNumbers(cache?.shared, shareEvictedKeys(tier ? undefined : config.cache?.bytesMax));

  // The blobs and the metadata.
  const voter = new DeleteVoter();
  const engines = new EngineTallies();
  // A tier has only copies.
  const watch = tier === undefined ? watchFiles({ ...common, monitor }) : undefined;
  const storage = await deps.openStorage({
    ...common,
    monitor,
    cache,
    numbers,
    voter,
    shutdownDeadline: deps.shutdownDeadline,
    upstream: tier?.upstream,
    onEngineRequest: (request) => engines.observe(request),
    setReadOnly: diskReporter(monitor, serving),
    watch,
    onWaiting(peers, fault) {
      serving.awaited = peers;
      deps.onWaiting(peers, fault);
    },
  });
  const writtenKeys = new Listeners<[Uint8Array]>();
  const metadata = countingNameChanges(storage.metadata, numbers, writtenKeys, (name) =>
    namespaces.catalog.isPublic(name),
  );
  const { kv } = metadata;
  const afterStore = closers.reserve();
  closers.add(() => storage.store.close());
  await tier?.startSaving();
  closers.add(() => tier?.stopSaving());
  const stackClosers = closers.reserve();
  closers.add(() => metadata.close());
  // `openBucket` has done this before it began a session.
  if (config.bucket === undefined) await refuseOldNodes({ ...common, kv });

  // Namespaces, accounts, and the keys that sign the tokens of users and nodes.
  for (const warning of accessWarnings(config.issuers)) logger.warn(warning);
  const namespaces = await openNamespaces({ ...common, kv }, closers);
  const ownAccounts = await composeAccounts(
    { ...common, kv, numbers, namespaces, audit, closers },
    storage.accountsMark,
  );
  const accounts = {
    ...ownAccounts,
    ...(tier && { authorizer: tier.authorizer, exist: () => !tier.authorizer.isOpen() }),
  };

  // The other nodes, and the backend.
  const keyGeneration = () => Atomics.load(numbers.keyGeneration, 0);
  const nodeView = await openThisNode({
    ...common,
    kv,
    signed: accounts.signed,
    keyGeneration,
    hasLostRecords: storage.hasLostRecords,
  });
  const { nodes } = nodeView;
  closers.add(() => nodeView.close());
  const releaseGate = new ReleaseGate({ ...common, nodeView, members: metadata.members });
  closers.add(nodes.onChange(() => releaseGate.obstacle()));
  if (engineOf(config).isShared) monitor.add(releaseGate.check);
  closers.add(() => agreedClock.close());
  const clockQueries = new ClockQueries({ kv, clock, rows: nodeView.rows, nodeId: config.nodeId });
  closers.add(clockQueries.serve());
  await agreedClock.follow(clockPeers(nodeView, config.nodeId, clockQueries));
  monitor.add(clockCheck(agreedClock));
  const clusterClosers = closers.reserve();
  const backend = await storage.openBackend(nodeView);
  const { replication } = backend;
  closers.add(() => replication?.close());
  closers.add(() => backend.close?.());
  await guardPermanentBlobs({ config, logger, kv, store: backend.disk ?? backend.nodeStore });
  const evictedKeys = await openEvictedKeys({ ...common, backend, numbers }, afterStore);
  closers.add(followMaintenance(numbers, nodes, config.nodeId));
  const refuseWrites = maintenanceGuard(numbers);
  if (backend.disk) backend.disk.refuseUploads = refuseWrites;
  const base = {
    ...common,
    monitor,
    numbers,
    metadata,
    kv,
    nodeView,
    releaseGate,
    backend,
    tier,
    closers,
    refuseWrites,
    namespaces,
    audit,
  };

  // Scrubbing, health and metrics.
  const certificates = await watchCertificates(base);
  const lastBackup = new LastBackup({ kv, clock });
  const scrub = await backend.openScrubber();
  closers.add(() => scrub.scrubber.close());
  monitor.add(accessCheck(ownAccounts.issuers, auditLog));
  monitor.add(credentialsCheck(ownAccounts));
  monitor.add(lockoutCheck(ownAccounts.failures));
  if (config.tls?.clientAccount !== undefined) monitor.add(clientAccountCheck(ownAccounts, config.tls.clientAccount));
  const health = await composeHealth({
    ...base,
    cache,
    scrub,
    lastWorkerDeathAt,
    silentWorkers,
    onDiskChange: deps.onDiskChange,
    lookups: () => metrics.lookups(),
    filesBytes: async () => (await sumOfCounts(base.kv)).counts.bytes,
  });
  const tokens = new TransportTokens({ clock, random, nodeId: Buffer.from(random.bytes(2)).readUInt16BE() });
  const metrics: Metrics = createMetrics({
    connections,
    once: {
      ...backend.metrics,
      engines,
      usage: () => backend.nodeStore.usage(),
      scrub: () => scrub.scrubber.state,
      cache: cache && meteredCache(cache.evictor, clock),
      isUsageUnknown: backend.isUsageUnknown,
      namespaces: () => cacheKeys.usage(),
      quotas: () => keyQuotas.estimates(),
      health: () => health.localReport(),
      tasks: () => tasks.list(),
      isReadOnly: () => serving.reason !== undefined,
      spooledBytes: () => Atomics.load(numbers.spoolKib, 0) * kib,
      ignoredTokens: () => tokens.ignoredCount,
      workerDeaths: deps.workerDeaths,
      ...certificates.metrics,
      lastBackupAt: () => lastBackup.read(),
      probedConditions: () => monitor.probed,
      others: workerSnapshots,
    },
  });

  // The store stack.
  const keyScanner = composeKeyScanner(base, cache);
  const { unneededFinder, removedBlobs } = keyScanner;
  const keyQuotas = namespaces.openKeyQuotas({
    idleSeconds: (blob) => backend.savings?.store.uses.idleSeconds(blob) ?? Number.POSITIVE_INFINITY,
    keys: keyScanner.keys,
    sizes: cache && backend.savings && storedSizes(backend.savings),
    scan: backend.keyRecords.scan,
    refuseWrites,
  });
  monitor.add(quotaCheck(keyQuotas));
  closers.add(() => backend.keyRecords.stopScans());
  const trust = await composeTrust(base);
  const retention = await composeRetention({
    ...base,
    trust,
    metrics,
    cache,
    keyQuotas,
    unneededFinder,
    keyScanner,
    sweepUploads: (): Promise<number> => files.sessions.sweep(),
    namesMark: storage.namesMark,
    hasHadAccounts: async () => ownAccounts.exist() || storage.accountsMark.isSet(),
  });
  const { store, retaining } = retention;
  voter.attach(retention);
  stackClosers.add(() => retaining.close());

  // Files, trees and streams, and this node's membership in the cluster. Among peers, the coordinator runs the full GC scans.
  const budget = new ByteBudget(config.streamBudgetBytes, numbers.budgetBytes);
  const links = new Links({ accounts, clock });
  const files = await composeNames({
    links,
    authorizer: accounts.authorizer,
    ...base,
    budget,
    health,
    store,
    retention: retaining,
    savings: retention.savings,
    beginHold: () => retention.holds.begin(),
    connections: async () => connections() + deps.workerConnections(),
  });
  const { cluster, streams } = files;
  clusterClosers.add(() => cluster.cluster.close());
  const scansAll = () => !backend.hasPeers() || cluster.member.term !== undefined;
  const collectorCalls = retention.startCollector(scansAll, files.files.deleted);
  const pruner = namespaces.startPruner({ ...files, tasks, scansAll, writtenKeys, audit });
  closers.add(() => pruner.close());

  // The protocol handlers.
  const gateways = composeGateways({
    ...base,
    keyQuotas,
    unneededFinder,
    removedBlobs,
    store,
    budget,
    retention: retaining,
    savings: retention.savings,
    countLookup: metrics.observeLookup,
    countUnusable: metrics.observeUnusableHit,
  });
  const cacheKeys: CacheKeysComposition = composeCacheKeys({
    ...base,
    keyScanner,
    gateways: gateways.keys,
    retaining,
    cache,
    metrics,
    scansAll,
  });
  const migration = retention.startMigration(scansAll, gateways.keys.keyWriter);
  closers.add(() => migration?.close());
  const retentionCalls = { ...collectorCalls, cacheKeys };
  backend.keyRecords.cleaner.start(trust, (...dropped) => evictedKeys.add(...dropped));
  const { settled, shutdown, listenersFor, ...forWorkers } = composeHandlers({
    links,
    ...base,
    metrics,
    tokens,
    budget,
    accounts,
    scrub,
    retention,
    retentionCalls,
    files,
    gateways,
    keyQuotas,
    pruner,
    reclaimer: cache?.reclaimer ?? backend.disk?.gate,
    readHistory: await composeHistory(base, metrics),
    tiers: await composeTierCalls(base, gateways, accounts),
  });

  // On a drain, readers and publishers of streams move to other nodes, and this node leaves its cluster.
  const leaveWhenDraining = () => {
    if (serving.status !== 'draining') {
      serving.changed.addEventListener('abort', leaveWhenDraining);
      return;
    }
    streams.leave();
    void cluster.member.close();
  };
  leaveWhenDraining();
  scrub.scrubber.start();

  const failures = [
    metadata.rolledBack?.then(({ error }) => error),
    watch && whenCacheMustRestart({ config, namesMark: storage.namesMark }, watch, () => ownAccounts.exist()),
  ];
  return {
    accounts,
    serving,
    failed: Promise.race(failures.filter((failure) => failure !== undefined)),
    settled,
    shutdown,
    listenersFor,
    sharing: backend.shareable && {
      store: backend.shareable,
      retaining: retention.deleter,
      numbers,
      sessions: files.sessions,
      files: files.files,
      edits: retention.savings?.edits,
      nameBarrier: files.nameBarrier,
      treeNames: files.treeNames,
      readHolds: retentionCalls.readHolds,
      links,
      authorizer: accounts.authorizer,
      ...forWorkers,
      audit,
      gateways: gateways.shared,
      unrecord: cache?.unrecord,
      reclaimer: cache?.reclaimer ?? backend.disk?.gate,
      cluster: replication && { replication, kv, nodeToken: () => nodeView.token.text() },
    },
    followIssuers(read) {
      const reload = followIssuers({ ...common, accounts }, read);
      closers.add(() => reload.close());
      monitor.add(issuersReloadCheck(reload));
      return () => reload.runNow();
    },
    reloadCertificates: certificates.reload,
    async join(url) {
      await retention.beforeJoin();
      await cluster.join(url, [
        ...(replication?.capabilities ?? []),
        ...releaseCapabilities,
        ...(engineOf(config).isShared ? settingCapabilities(config) : []),
        ...(config.chunkSharing ? [takesChunked] : []),
      ]);
      await replication?.start(cluster.member);
    },
    close: () => closers.close(),
  };
}
