// Registers the health checks for the components that this server has, and records the history of its metrics.

import { relative, resolve } from 'node:path';
import type { DiskState, ServingState } from '../../api/common/serving-state.js';
import { durationBounds } from '../../api/metrics/counters.js';
import { historyFile } from '../../api/metrics/history-file.js';
import { HistoryRecorder } from '../../api/metrics/history-recorder.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import { resultWithin } from '../../base/async/result-within.js';
import { systemClock } from '../../base/clock.js';
import type { ErrorCode } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import { FileWatch } from '../../base/monitoring/file-watch.js';
import type { History } from '../../base/monitoring/history.js';
import { hasPendingWrites } from '../../base/node/pending-writes.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { fileSyncs, nodeFileSystem } from '../../lib/log/node-file-system.js';
import { NamedTotal } from '../../names/namespace/named-total.js';
import { idleSecondsBounds } from '../../store/eviction/eviction-counts.js';
import type { Scrubbing } from '../backend/backend.js';
import type { Cache } from '../backend/open-cache.js';
import { engineOf, isStateless } from '../config/config.js';
import { ClusterHealth } from '../health/cluster-health.js';
import { DiskWatch } from '../health/disk-watch.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { diverged } from '../health/metadata-checks.js';
import {
  cacheCheck,
  diskFailure,
  displacedFile,
  earlyEvictionCheck,
  filesInCacheCheck,
  scrubCheck,
  serverCheck,
  stalledDisk,
} from '../health/node-checks.js';
import { taskCheck } from '../health/task-check.js';
import type { Foundation } from './foundation.js';

export interface HealthDeps extends Foundation {
  readonly cache: Cache | undefined;
  readonly scrub: Scrubbing;
  readonly lookups: Metrics['lookups'];
  /** The size of all versions of files, as if they shared nothing. */
  filesBytes(): Promise<number>;
  lastWorkerDeathAt(): number | undefined;
  silentWorkers(): readonly number[];
  onDiskChange(state: DiskState): void;
}

export async function composeHealth(deps: HealthDeps): Promise<ClusterHealth> {
  const { config, clock, monitor, backend, cache, scrub } = deps;
  const { replication } = backend;
  const { members, isInOtherGroup, unreachedPeers, healthChecks } = deps.metadata;
  const { rows, nodes, peers } = deps.nodeView;
  const isOnBucket = config.bucket !== undefined;
  const isReplicated = () => replication?.isReplicated === true && nodes.list().length > 1;
  await watchDisk(deps);
  monitor.add(serverCheck(deps));
  monitor.add(taskCheck(deps.tasks));
  for (const check of backend.healthChecks) monitor.add(check);
  const storedBytes = () => backend.savings?.store.space.storedBytes ?? 0;
  const isOverfull = () => storedBytes() > config.cache!.bytesMax;
  if (cache !== undefined) monitor.add(cacheCheck(cache.evictor, () => (isOverfull() ? cache.pauseSeconds() : 0)));
  if (cache !== undefined && !backend.hasOnlyCopies) monitor.add(earlyEvictionCheck(cache.evictor, deps.lookups));
  // In a cluster, the counters of files cover all nodes.
  if (config.cache?.whenFull === 'evict' && !engineOf(config).isShared)
    monitor.add(filesInCacheCheck(config.cache.bytesMax, async () => Math.min(storedBytes(), await deps.filesBytes())));
  monitor.add(
    scrubCheck({
      clock,
      isInBucket: isOnBucket,
      bucketIntervalSeconds: config.bucket?.scrubIntervalSeconds,
      isReplicated,
      state: () => scrub.scrubber.state,
    }),
  );
  for (const check of await healthChecks({ ...deps, rows })) monitor.add(check);
  return new ClusterHealth({
    nodeId: config.nodeId,
    monitor,
    clock,
    rows,
    nodes,
    members,
    isInOtherGroup,
    unreachedPeers,
    isOnBucket,
    areStateless: isStateless(config),
    map: () => (replication?.isReplicated ? replication.map : undefined),
    healthOf: (nodeId, ...call) => new ClusterClient(transportOver(peers.transportTo(nodeId))).nodeHealth(...call),
  });
}

/** Only a node of a cluster turns its clients away during a stall, because they can move on to another node. */
async function watchDisk(deps: HealthDeps): Promise<void> {
  const { config, logger, monitor, serving, closers, onDiskChange } = deps;
  const report = monitor.reporter('disk');
  const hasPeers = () => engineOf(config).isShared && deps.nodeView.nodes.list().length > 1;
  let isStalled = false;
  const watch = await DiskWatch.open({
    fs: nodeFileSystem,
    directory: config.data,
    syncs: fileSyncs,
    // The real disk does not follow a simulated clock.
    clock: systemClock,
    needsProbe: () => hasPendingWrites() || hasPeers(),
    onChange(state) {
      const finding = stalledDisk(resolve(config.data), hasPeers());
      if (state === 'stalled') logger.error({ advice: finding.advice }, finding.message);
      else if (isStalled) logger.info('the disk responds again');
      isStalled = state === 'stalled';
      serving.disk = isStalled && !finding.refusesReads ? 'slow' : state;
      report(isStalled ? [finding] : []);
      onDiskChange(serving.disk);
    },
  });
  closers.add(() => watch.close());
}

/** Returns the callback through which the local store and metadata report that they refuse or accept writes again. */
export function diskReporter(
  monitor: HealthMonitor,
  serving: Pick<ServingState, 'isDiskFull'>,
): (source: string, reason: ErrorCode | undefined, message?: string) => void {
  const reporters = new Map([['metadata', monitor.reporter('metadata')]]);
  return (source, reason, message = '') => {
    const report = reporters.getOrInsertComputed(source, () => monitor.reporter('disk'));
    if (source === 'disk') serving.isDiskFull = reason === 'no_space';
    report(reason === undefined ? [] : [reason === 'conflict' ? diverged(message) : diskFailure(reason)]);
  };
}

/** Returns the watch to which the local store and metadata add their files. */
export function watchFiles({
  config,
  clock,
  logger,
  monitor,
}: Pick<Foundation, 'config' | 'clock' | 'logger' | 'monitor'>): FileWatch {
  const watch = new FileWatch(clock);
  const report = monitor.reporter('disk');
  watch.found.add((path) => {
    const finding = displacedFile(
      relative(config.data, path),
      engineOf(config).isShared && config.bucket === undefined,
    );
    logger.error({ path, advice: finding.advice }, finding.message);
    report([finding]);
  });
  return watch;
}

/** Returns a function that reads the last minutes, which the web UI charts. */
export async function composeHistory(
  deps: Foundation,
  metrics: Pick<Metrics, 'activity'>,
): Promise<(minutes: number) => Promise<History>> {
  const { config, clock, tasks, backend, closers } = deps;
  const usageOf = async (store: BlobStore) => {
    if (backend.isUsageUnknown?.()) return undefined;
    // The health checks report a store that fails.
    return resultWithin(clock, healthLimits.historyWaitMillisecondsMax, store.usage()).catch(() => undefined);
  };
  const recorder = await HistoryRecorder.open({
    clock,
    storage: historyFile(nodeFileSystem, config.data),
    activity: () => metrics.activity(),
    usage: () => usageOf(backend.nodeStore),
    tasks,
  });
  closers.add(() => recorder.close());
  const named = new NamedTotal(deps);
  closers.add(() => named.close());
  return async (minutes) => {
    const namedBytes = await named.read();
    const samples = await recorder.read(minutes);
    return {
      nodeId: config.nodeId,
      backend: backend.label(),
      usage: backend.replication?.isReplicated ? await usageOf(backend.blobs) : samples.at(-1)!.usage,
      namedBytes,
      limitBytes: config.cache?.bytesMax,
      bounds: { latency: durationBounds, evictedIdle: idleSecondsBounds },
      samples,
    };
  };
}
