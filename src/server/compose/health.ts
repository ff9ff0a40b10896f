// Registers the health checks for the components that this server has.

import type { ErrorCode } from '../../base/errors.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import type { Scrubbing } from '../backend/backend.js';
import { ClusterHealth } from '../health/cluster-health.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { diverged, etcdCheck, postgresCheck, quorumCheck } from '../health/metadata-checks.js';
import { cacheCheck, diskFailure, earlyEvictionCheck, scrubCheck, serverCheck } from '../health/node-checks.js';
import type { Cache } from '../open/open-cache.js';
import type { Foundation } from './foundation.js';

export interface HealthDeps extends Foundation {
  readonly cache: Cache | undefined;
  readonly scrub: Scrubbing | undefined;
  lastWorkerDeathAt(): number | undefined;
}

export async function composeHealth(deps: HealthDeps): Promise<ClusterHealth> {
  const { config, clock, monitor, backend, cache, scrub } = deps;
  const { replication } = backend;
  const { kv, members, postgres } = deps.metadata;
  const { rows, nodes, peers } = deps.nodeView;
  const isOnBucket = config.bucket !== undefined;
  const isReplicated = () => replication?.isReplicated === true && nodes.list().length > 1;
  monitor.add(serverCheck(deps));
  for (const check of backend.healthChecks) monitor.add(check);
  if (cache !== undefined) monitor.add(cacheCheck(cache.evictor));
  // A tier fetches an evicted blob again.
  if (cache !== undefined && deps.config.upstream === undefined) monitor.add(earlyEvictionCheck(cache.evictor));
  if (scrub !== undefined)
    monitor.add(
      scrubCheck({
        clock,
        isInBucket: isOnBucket,
        bucketIntervalSeconds: config.bucket?.scrubIntervalSeconds,
        isReplicated,
        state: () => scrub.scrubber.state,
      }),
    );
  if (postgres !== undefined) monitor.add(postgresCheck(postgres, rows));
  if (config.meta === 'raft' || config.meta === 'etcd') monitor.add(quorumCheck(config.meta, rows, deps.serving));
  if (config.meta === 'etcd') monitor.add(etcdCheck(kv, rows, await ensureClusterId(kv, deps.random)));
  return new ClusterHealth({
    nodeId: config.nodeId,
    monitor,
    clock,
    rows,
    nodes,
    members,
    isOnBucket,
    map: () => (replication?.isReplicated ? replication.map : undefined),
    healthAt: (url, signal) => new ClusterClient(transportOver(peers.transportTo(url))).nodeHealth(signal),
  });
}

/** Returns the callback through which the local store and metadata report that they refuse or accept writes again. */
export function diskReporter(
  monitor: HealthMonitor,
): (source: string, reason: ErrorCode | undefined, message?: string) => void {
  const reporters = new Map([['metadata', monitor.reporter('metadata')]]);
  return (source, reason, message = '') => {
    const report = reporters.get(source) ?? monitor.reporter('disk');
    reporters.set(source, report);
    report(reason === undefined ? [] : [reason === 'conflict' ? diverged(message) : diskFailure(reason)]);
  };
}
