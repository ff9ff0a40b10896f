// Health checks of the links from this node to the other replicas.

import type { Clock } from '../../base/clock.js';
import { healthLimits } from '../../base/limits/health.js';
import type { ClusterMap } from '../../store/replicated/placement/cluster-map.js';
import { majority, type Partition } from '../../store/replicated/placement/placement.js';
import type { Finding, HealthCheck } from './health-monitor.js';

/** Polls without a quorum's response after which the node pings one partition, pings several, and reports the failure. */
export const silentPollsCount = { pingOne: 4, pingSeveral: 6, fail: 13 } as const;
/** Bounds the pings in a large cluster. */
const pingedPartitionsCountMax = 8;
/** How long a slow replica stays in the health report. Longer than its backoff. */
export const slowReplicaReportedMilliseconds = 30_000;

export interface WriteQuorumCheckDeps {
  readonly map: Pick<ClusterMap, 'self' | 'placement' | 'placementRevision' | 'isCurrent' | 'isUp'>;
  urlOf(nodeId: string): string | undefined;
  /** Calls the node's replica. Rejects within seconds if it does not respond. */
  ping(nodeId: string): Promise<unknown>;
}

/**
 * Fails while this node reaches a majority of the replicas of none of the partitions that it tries. It sends pings of its
 * own, because a node that a load balancer has removed gets no writes that would show its recovery.
 */
export function writeQuorumCheck({ map, urlOf, ping }: WriteQuorumCheckDeps): HealthCheck {
  const pinging = new Set<string>();
  /** The nodes that have responded since the last quorum. */
  const responded = new Set<string>();
  const isReached = (nodeId: string) => nodeId === map.self || (responded.has(nodeId) && map.isUp(nodeId));
  const hasQuorum = (partition: Partition) => partition.replicas.filter(isReached).length >= majority(partition);
  const send = (nodeId: string) => {
    pinging.add(nodeId);
    void ping(nodeId)
      .then(() => responded.add(nodeId))
      .catch(() => {})
      .finally(() => pinging.delete(nodeId));
  };
  let silentCount = 0;
  const tried = () => {
    const { partitions } = map.placement;
    const count = Math.min(
      partitions.length,
      silentCount < silentPollsCount.pingSeveral ? 1 : pingedPartitionsCountMax,
    );
    return Array.from({ length: count }, (_, at) => partitions[(at * partitions.length) / count]!);
  };
  // Other checks report a node without metadata or placement.
  const isFine = () => !map.isCurrent || map.placementRevision === 0 || tried().some(hasQuorum);
  const silentNodes = () =>
    [...new Set(tried().flatMap(({ replicas }) => replicas))].filter((nodeId) => !isReached(nodeId));
  return {
    part: 'replicas',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    poll() {
      if (isFine()) {
        silentCount = 0;
        responded.clear();
      }
      const silent = silentNodes();
      if (++silentCount >= silentPollsCount.pingOne)
        for (const nodeId of silent) if (!pinging.has(nodeId)) send(nodeId);
    },
    read() {
      if (silentCount < silentPollsCount.fail || isFine()) return [];
      const links = silentNodes()
        .sort()
        .map((nodeId) => `${nodeId} at ${urlOf(nodeId) ?? 'an unknown address'}`);
      return [
        {
          code: 'replicas_unreachable',
          state: 'failing',
          refusesWrites: true,
          message: `the node reaches no write quorum: it cannot write to ${links.join(' or ')}`,
          advice: `if those nodes are running and healthy, check the network, its MTU and the firewall from ${map.self} to these addresses`,
        },
      ];
    },
  };
}

export interface SlowReplicaCheckDeps {
  readonly map: Pick<ClusterMap, 'self' | 'isUp'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** When each node last ran out of its allowance on any thread, in monotonic time. */
  readonly behindAt: ReadonlyMap<string, number>;
}

export function slowReplicaCheck({ map, clock, behindAt }: SlowReplicaCheckDeps): HealthCheck {
  const findingOf = (nodeId: string): Finding => ({
    code: 'slow_replica',
    state: 'degraded',
    message: `recent writes have continued without ${nodeId}, because it responded much later than the other replicas`,
    advice: `if no other condition explains it, check the disk and the load of ${nodeId}${nodeId === map.self ? '' : `, and the link from ${map.self} to it`}`,
  });
  return {
    part: 'replicas',
    read: () =>
      [...behindAt]
        .filter(([nodeId, at]) => map.isUp(nodeId) && clock.monotonic() - at < slowReplicaReportedMilliseconds)
        .map(([nodeId]) => findingOf(nodeId)),
  };
}
