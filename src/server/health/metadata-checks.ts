// Health checks of metadata that several servers share (a Raft group, etcd or PostgreSQL), and of this node's registration.

import type { ServingState } from '../../api/common/serving-state.js';
import type { Clock } from '../../base/clock.js';
import { type CairnError, errorCode } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import { clusterIdKey } from '../../cluster/cluster-id.js';
import type { ClusterMember } from '../../cluster/cluster-member.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import { textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { PostgresFailure, PostgresKv } from '../../meta/postgres/postgres-kv.js';
import type { OwnFault } from '../../meta/raft/own-fault.js';
import type { Finding, HealthCheck } from './health-monitor.js';
import { diskFailure } from './node-checks.js';

const refusal = { state: 'failing', refusesWrites: true } as const;
/** The etcd probe runs less often than the other checks, since it costs a write to etcd's log. */
const etcdProbeMilliseconds = 5000;
/** A node reports it when its heartbeats have failed for this long. A coordinator failover takes less. */
const heartbeatFailureMilliseconds = 30_000;

const noLeader: Finding = {
  ...refusal,
  code: 'no_leader',
  message: 'the Raft group has no leader that this node can reach: writes are refused',
  advice:
    'start or reconnect its members until a majority is running; if the majority is permanently lost, see docs/operating/cluster.md#recover-from-a-lost-quorum',
};

/** It belongs to the metadata, because `ok-to-stop` must not count on this node's vote. */
const fullMember: Finding = {
  ...diskFailure('no_space'),
  message: 'the disk is full, so this node cannot follow its Raft group',
};

const etcdUnreachable: Finding = {
  ...refusal,
  code: 'etcd_unreachable',
  message: 'etcd does not respond, or has no leader: writes are refused',
  advice: 'start or reconnect the members of etcd until a majority is running',
};

/** For a Raft member that has stopped because its log and another member's have different committed entries. */
export function diverged(message: string): Finding {
  const advice =
    'stop all nodes, and do not replace any. Run `cairn cluster recover --data DIR --yes` on a node whose directory was not ' +
    'restored from an old copy, and let the others join it with empty directories';
  return { ...refusal, code: 'metadata_diverged', message, advice };
}

/** For a Raft member that is itself the reason why its peers are silent. */
export function ownFaultFinding({ kind, message, advice }: OwnFault): Finding {
  return { ...refusal, code: kind === 'removed' ? 'not_a_member' : 'wrong_address', message, advice };
}

/**
 * The watch of the cluster's rows ends when this node is cut off, so this check costs no request.
 * `stoppedBy` returns the cause if it lies with this node.
 */
export function quorumCheck(
  engine: 'raft' | 'etcd',
  rows: Pick<FollowedRows, 'isCurrent'>,
  serving: Pick<ServingState, 'awaited' | 'disk' | 'isDiskFull'>,
  stoppedBy?: () => Finding | undefined,
): HealthCheck {
  return {
    part: 'metadata',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      const cause = stoppedBy?.();
      if (cause !== undefined) return [cause];
      if (rows.isCurrent) return [];
      if (engine === 'etcd') return [etcdUnreachable];
      // The group may be healthy, and `disk_stalled` has the remedy.
      if (serving.disk === 'stalled') return [];
      const silent = serving.awaited.length > 0 ? `; no response from ${serving.awaited.join(', ')}` : '';
      const finding = serving.isDiskFull ? fullMember : noLeader;
      return [{ ...finding, message: finding.message + silent }];
    },
  };
}

/**
 * Detects an etcd that responds but is unusable. The probe is a transaction whose write branch never runs: etcd still
 * rejects it if its quota is full, and otherwise the probe reads the cluster id.
 */
export function etcdCheck(
  kv: Pick<KvStore, 'txn'>,
  rows: Pick<FollowedRows, 'isCurrent'>,
  clusterId: string,
): HealthCheck {
  const key = textKey(clusterIdKey);
  const probe = {
    compares: [{ key, target: 'version', is: '<', value: 0 }],
    success: [{ kind: 'put', key, value: Buffer.from(clusterId) }],
    failure: [{ kind: 'range', range: { start: key } }],
  } as const;
  return {
    part: 'metadata',
    everyMilliseconds: etcdProbeMilliseconds,
    async read() {
      try {
        const [result] = (await kv.txn(probe)).results;
        const found = result?.kind === 'range' ? result.items[0] : undefined;
        if (found !== undefined && Buffer.from(found.value).toString() === clusterId) return [];
        const message = "etcd no longer has this cluster's metadata: it was wiped or replaced";
        const advice = 'stop the servers, restore a snapshot of etcd or a backup, and start them again';
        return [{ ...refusal, code: 'metadata_replaced', message, advice }];
      } catch (error) {
        if (errorCode(error) === 'no_space') {
          const advice = 'compact and defragment etcd, or raise its quota, and run `etcdctl alarm disarm`';
          return [{ ...refusal, code: 'etcd_full', message: 'etcd has reached its quota: writes are refused', advice }];
        }
        // `quorumCheck` reports that.
        if (!rows.isCurrent) return [];
        return [{ ...etcdUnreachable, message: `a write failed (${(error as CairnError).message})` }];
      }
    },
  };
}

const postgresFindings: Record<PostgresFailure['kind'], Pick<Finding, 'code' | 'advice'>> = {
  unreachable: { code: 'postgres_unreachable', advice: 'start PostgreSQL, or correct what the message names' },
  refusesWrites: {
    code: 'postgres_refuses_writes',
    advice: "check the database's free space, locks and synchronous standbys, and that Cairn's role may write",
  },
  rolledBack: {
    code: 'metadata_replaced',
    advice: 'the server exits; start it again: see docs/operating/postgres.md#restore-the-database',
  },
};

/** The engine polls and probes the database itself, so this check costs no request. */
export function postgresCheck(kv: Pick<PostgresKv, 'failure'>, rows: Pick<FollowedRows, 'isCurrent'>): HealthCheck {
  return {
    part: 'metadata',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      const { failure } = kv;
      if (failure === undefined && rows.isCurrent) return [];
      const message = failure?.error.message ?? 'the server is reloading the metadata from PostgreSQL';
      return [{ ...refusal, ...postgresFindings[failure?.kind ?? 'unreachable'], message }];
    },
  };
}

/**
 * Detects that this node was removed, that another node uses its name, or that its heartbeats keep failing. The last fails the probe
 * only if `isReplicated`: other servers, as on a bucket, store blobs without reaching each other.
 */
export function membershipCheck(
  member: Pick<ClusterMember, 'trouble'>,
  rows: Pick<FollowedRows, 'isCurrent'>,
  clock: Pick<Clock, 'monotonic'>,
  isReplicated: () => boolean,
): HealthCheck {
  let readAt = clock.monotonic();
  /** Time without metadata does not count, or every node would fail its probe just after an outage of the group. */
  let failedMilliseconds = 0;
  return {
    part: 'nodes',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      const { trouble } = member;
      const before = readAt;
      readAt = clock.monotonic();
      if (trouble === undefined || trouble.since > before) failedMilliseconds = 0;
      if (trouble === undefined || !rows.isCurrent) return [];
      failedMilliseconds += readAt - Math.max(before, trouble.since);
      const { message } = trouble.error as Error;
      if (['failed_precondition', 'already_exists'].includes(errorCode(trouble.error))) {
        return [{ ...refusal, code: 'not_a_member', message, advice: 'stop this node' }];
      }
      if (failedMilliseconds < heartbeatFailureMilliseconds) return [];
      const advice =
        'check that the nodes can reach each other at the addresses that `cairn cluster nodes` prints, also with large packets (MTU)';
      const severity = isReplicated() ? refusal : ({ state: 'degraded' } as const);
      return [{ code: 'heartbeats_fail', ...severity, message: `heartbeats are failing: ${message}`, advice }];
    },
  };
}
