// Limits of scrubbing: rereading stored blobs to detect corruption.

const second = 1000;
const minute = 60 * second;
const day = 24 * 60 * minute;

export const scrubLimits = {
  /** Approximate period in which every blob is scrubbed once. The work is spread over it. */
  scrubRoundMilliseconds: 28 * day,
  /** Delay from startup to the first scrub step. */
  scrubDelayMilliseconds: minute,
  /** Rate limit of the background scrub, which is also subject to `backgroundTimeDivisor`. */
  scrubBytesPerSecondMax: 32 * 1024 * 1024,
  /** Shorter pauses are accumulated into one. */
  scrubPauseMillisecondsMin: 50,
  /** Longest time that a full-speed scrub runs without yielding the event loop. */
  scrubTurnMillisecondsMax: 5,
  /** Concurrent blob reads of an on-demand scrub, and blobs listed per step. */
  scrubConcurrencyMax: 8,
  scrubListCountMax: 100,
  /** Interval of scrub checkpoints. A crash repeats at most this much work. */
  scrubSaveMilliseconds: 5 * minute,
  /** Largest scrub checkpoint file. */
  scrubFileBytesMax: 16 * 1024,
  /** Unreadable blobs that are logged individually, per shard of the store. */
  scrubUnreadableLoggedCountMax: 10,
  /** Damaged ranges reported per blob. */
  damagedRangesCountMax: 100,
} as const;
