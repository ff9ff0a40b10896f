// Chooses the health checks for the parts that this server has.

import type { ServingState } from '../../api/common/serving-state.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import type { ErrorCode } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { ClusterClient } from '../../client/services/cluster-client.js';
import { ensureClusterId } from '../../cluster/cluster-id.js';
import { BucketStore } from '../../store/bucket/bucket-store.js';
import type { Replication } from '../backend/replication.js';
import type { ServerConfig } from '../config/config.js';
import { ClusterHealth } from '../health/cluster-health.js';
import type { HealthMonitor } from '../health/health-monitor.js';
import { diverged, etcdCheck, quorumCheck } from '../health/metadata-checks.js';
import {
  cacheCheck,
  comparisonCheck,
  diskFailure,
  diskSpaceCheck,
  scrubCheck,
  serverCheck,
} from '../health/node-checks.js';
import { bucketInventoryCheck } from '../health/watched-bucket.js';
import type { OpenedNodes } from '../open/follow-nodes.js';
import type { Cache } from '../open/open-cache.js';
import type { OpenedMetadata } from '../open/open-metadata.js';
import type { ScrubComposition } from './scrubber.js';

export interface HealthDeps {
  readonly config: Pick<ServerConfig, 'nodeId' | 'data' | 'store' | 'meta'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly monitor: HealthMonitor;
  readonly serving: ServingState;
  /** This server's own store, or that of its bucket. */
  readonly own: BlobStore;
  readonly metadata: OpenedMetadata;
  readonly nodes: OpenedNodes;
  readonly copies: Replication | undefined;
  readonly cache: Cache | undefined;
  readonly scrub: ScrubComposition | undefined;
  lastWorkerDeathAt(): number | undefined;
}

export async function composeHealth(deps: HealthDeps): Promise<ClusterHealth> {
  const { config, clock, monitor, own, copies, cache, scrub } = deps;
  const { kv, members } = deps.metadata;
  const { rows, nodes, peers } = deps.nodes;
  const isOnBucket = own instanceof BucketStore;
  const isReplicated = () => copies?.isReplicated === true && nodes.list().length > 1;
  monitor.add(serverCheck(deps));
  if (copies !== undefined) monitor.add(comparisonCheck(copies));
  if (config.store === undefined) monitor.add(diskSpaceCheck(deps.serving, config.data, isOnBucket ? undefined : own));
  if (cache !== undefined) monitor.add(cacheCheck(cache.evictor));
  if (scrub !== undefined)
    monitor.add(scrubCheck({ clock, isInBucket: isOnBucket, isReplicated, state: () => scrub.scrubber.state }));
  if (isOnBucket) monitor.add(bucketInventoryCheck(own));
  if (config.meta !== 'level') monitor.add(quorumCheck(config.meta, rows, deps.serving));
  if (config.meta === 'etcd') monitor.add(etcdCheck(kv, rows, await ensureClusterId(kv, deps.random)));
  return new ClusterHealth({
    ...{ nodeId: config.nodeId, monitor, clock, rows, nodes, members, isOnBucket },
    map: () => (copies?.isReplicated ? copies.map : undefined),
    healthAt: (url, signal) => new ClusterClient(transportOver(peers.transportTo(url))).nodeHealth(signal),
  });
}

/** The callback through which the local store and the local metadata announce that they refuse writes, and take them again. */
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
