// Limits of health checks.

const mib = 1024 * 1024;
const minute = 60_000;

export const healthLimits = {
  /** Interval of the readiness checks. The etcd probe runs less often, since it costs a write to etcd's log. */
  healthCheckMilliseconds: 1000,
  etcdProbeMilliseconds: 5000,
  /** How long a report waits for a check before using its last result, and after how long the check is unknown. */
  healthWaitMillisecondsMax: 1000,
  healthStaleMilliseconds: 5000,
  /** Timeout and concurrency of a health report's requests to other nodes. */
  healthPeerMillisecondsMax: 4000,
  healthPeersConcurrencyMax: 32,
  /** The timeout for a node that is offline, and so will probably not respond. */
  healthOfflinePeerMillisecondsMax: 500,
  /** A report probes the bucket after this long without a good write, at the failed write's size up to this. */
  bucketProbeMilliseconds: 10_000,
  bucketProbeBytesMax: mib,
  /** A node reports it when its heartbeats have failed for this long. A coordinator failover takes less. */
  heartbeatFailureMilliseconds: 30_000,
  /** With a larger skew, one clock is wrong. At half the node token lifetime, nodes start to reject each other. */
  clockSkewMillisecondsMax: minute,
  /** How long a worker thread's crash stays in the health report. */
  workerDeathReportedMilliseconds: 15 * minute,
  /** How long a loss that a cache has accepted by itself stays there. */
  acceptedLossReportedMilliseconds: 60 * minute,
  /** A disk is nearly full if its free space is below this size, or below stored plus free bytes over this divisor. */
  scarceDiskBytes: 1024 * mib,
  scarceDiskDivisor: 20,
  /** A disk is full below this much free space, since a file chunk may no longer fit. */
  exhaustedDiskBytes: 2 * mib,
  /** If startup takes longer, the server opens its ports early to report what it is waiting for. */
  startingListenMilliseconds: 5000,
} as const;
