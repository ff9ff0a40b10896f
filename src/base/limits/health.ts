// Shared limits of health checks, and of the history of the metrics.

export const healthLimits = {
  /** Interval of the readiness checks. */
  healthCheckMilliseconds: 1000,
  /** How long a report waits for a check before using its last result, and after how long the check is unknown. */
  healthWaitMillisecondsMax: 1000,
  healthStaleMilliseconds: 5000,
  /** Timeout of a health report's requests to other nodes. */
  healthPeerMillisecondsMax: 4000,
  /** With a larger skew, one clock is wrong. At half the node token lifetime, nodes start to reject each other. */
  clockSkewMillisecondsMax: 60_000,
  /** How long a sample of the history waits for the store's totals, and a shutdown for the last sample. */
  historyWaitMillisecondsMax: 5000,
} as const;
