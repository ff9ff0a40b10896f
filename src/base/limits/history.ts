// Limits of the history that a server keeps of its metrics.

const minute = 60_000;

export const historyLimits = {
  historyMinutesMax: 24 * 60,
  historySampleMilliseconds: 10_000,
  /** Samples older than the first are merged into steps of the second. */
  historyFineMilliseconds: 60 * minute,
  historyCoarseStepMilliseconds: 5 * minute,
  /** A day takes about 640 samples, and one more for each restart. */
  historySamplesCountMax: 1000,
  /** A response has about this many samples, and one more for each gap. */
  historyStepsCount: 144,
  /** A crash loses at most this much. */
  historySaveMilliseconds: 5 * minute,
  /** With less free space, the history is not saved. */
  historyFreeBytesMin: 64 * 1024 * 1024,
  /** How long a sample waits for the store's totals, and a shutdown for the last sample. */
  historyWaitMillisecondsMax: 5000,
  /** How long a response waits for a new count of the named bytes, and the share of the time in which counts run. */
  nameCountWaitMillisecondsMax: 500,
  nameCountTimeFractionMax: 0.02,
  /** A larger difference between the wall clock's and the monotonic clock's interval is a jump or a suspension. */
  historyClockJumpMilliseconds: 2000,
} as const;
