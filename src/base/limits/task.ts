// Shared limits of background work: backups, scrubbing and the task runner.

export const taskLimits = {
  /** Blobs that a backup writes or lists with one call. */
  backupBatchCountMax: 1024,
  /** Concurrent single-blob requests. */
  backupLookupsCountMax: 32,
  /** Approximate period in which every blob is scrubbed once. The work is spread over it. */
  scrubRoundMilliseconds: 28 * 86_400_000,
  /** Delay from startup to the first scrub step. */
  scrubDelayMilliseconds: 60_000,
  /** Rate limit of the background scrub, which is also subject to `backgroundTimeDivisor`. */
  scrubBytesPerSecondMax: 32 * 1024 * 1024,
  /** Shorter pauses of a scrub are accumulated into one. */
  scrubPauseMillisecondsMin: 50,
  /** Blobs that a scrub lists per step. */
  scrubListCountMax: 100,
  /** Interval of scrub checkpoints. A crash repeats at most this much work. */
  scrubSaveMilliseconds: 5 * 60_000,
  /** All background work together gets wall time divided by this. */
  backgroundTimeDivisor: 16,
  /** The delay after a failed run, unless the task's interval is shorter. */
  taskRetryMilliseconds: 15_000,
  /** The same for a task whose runs are expensive. */
  taskSlowRetryMilliseconds: 60_000,
  /** The longest delay for a task that backs off, because even its failed runs cost requests or writes. */
  taskRetryMillisecondsMax: 60 * 60_000,
  /** A run is stalled after this long without progress. */
  taskStalledMilliseconds: 30 * 60_000,
} as const;
