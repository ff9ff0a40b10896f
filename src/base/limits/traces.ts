// Limits of trace export to an OpenTelemetry collector.

export const tracesLimits = {
  /** Spans per call. Further ones are dropped. */
  spansPerCallCountMax: 256,
  /** Spans queued for export. Further ones are dropped. */
  spansWaitingCountMax: 8192,
  spansPerRequestCountMax: 512,
  /** Batching delay and export timeout, unless environment variables override them. */
  spansDelayMilliseconds: 5000,
  spansExportTimeoutMilliseconds: 10_000,
  /** The longest `Retry-After` that is honored, and the longest response that is read. */
  spansRetryAfterMillisecondsMax: 300_000,
  spansResponseBytesMax: 16_384,
  /** An idle connection to the collector is closed after this time, before the collector would close it. */
  spansIdleConnectionMilliseconds: 4000,
  /** Backoff after a failed export. */
  spansRetryMilliseconds: { first: 1000, most: 30_000 },
  /** Timeout of the final export at shutdown. */
  lastSpansMilliseconds: 2000,
} as const;
