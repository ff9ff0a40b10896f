// Health checks.

const mib = 1024 * 1024;
const minute = 60_000;

export const healthLimits = {
  /** How often the checks run that decide readiness. The probe of etcd costs a write to its log, so it runs less often. */
  healthCheckMilliseconds: 1000,
  etcdProbeMilliseconds: 5000,
  /** A report waits this long for a check, and then uses its last result. A check that takes longer than the second is unknown. */
  healthWaitMillisecondsMax: 1000,
  healthStaleMilliseconds: 5000,
  /** A report waits this long for another node, and asks this many at a time. */
  healthPeerMillisecondsMax: 4000,
  healthPeersConcurrencyMax: 32,
  /** A report probes the bucket if no write has succeeded for this long. The probe is as large as the write that failed, up to this. */
  bucketProbeMilliseconds: 10_000,
  bucketProbeBytesMax: mib,
  /** A node that cannot send heartbeats for this long reports it. A change of the coordinator takes less. */
  heartbeatTroubleMilliseconds: 30_000,
  /** Nodes whose clocks differ by more are reported. At half the life of a node's token they begin to reject each other. */
  clockSkewMillisecondsMax: minute,
  /** How long the death of a worker is reported. */
  workerDeathReportedMilliseconds: 15 * minute,
  /** A disk is nearly full below this many free bytes, or below one part in this many of the stored and free bytes together. */
  scarceDiskBytes: 1024 * mib,
  scarceDiskDivisor: 20,
  /** With less, a chunk of a file may not fit. */
  exhaustedDiskBytes: 2 * mib,
  /** A server that takes longer to start opens its ports, and says there what it waits for. */
  startingListenMilliseconds: 5000,
} as const;
