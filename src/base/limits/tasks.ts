// Limits of background tasks.

const minute = 60_000;

export const tasksLimits = {
  /** Length of one slice of background work. All such work gets wall time divided by `backgroundTimeDivisor`. */
  backgroundSliceMilliseconds: 4,
  backgroundTimeDivisor: 16,
  /** The longest pause between two slices, and the same for work whose result is wanted soon. */
  backgroundPauseMillisecondsMax: 200,
  backgroundShortPauseMillisecondsMax: 20,
  /** The most rest that all tasks together can owe. It bounds the time for which one can delay another. */
  backgroundRestMillisecondsMax: 2000,
  /** The delay after a failed run, unless the task's interval is shorter. */
  taskRetryMilliseconds: 15_000,
  /** The same for a task whose runs are expensive. */
  taskSlowRetryMilliseconds: minute,
  /** The longest delay for a task that backs off, because even its failed runs cost requests or writes. */
  taskRetryMillisecondsMax: 60 * minute,
  /** A task is failing when this many runs in a row have failed, over at least this time. */
  taskFailuresCountMin: 3,
  taskFailingMilliseconds: 5 * minute,
  /** A run is stalled after this long without progress. */
  taskStalledMilliseconds: 30 * minute,
  /** A task is behind when its backlog has been above its limit for this long without shrinking. */
  taskBehindMilliseconds: 5 * minute,
} as const;
