// When a name got its content. Mirrors and caches compare this time, so it must advance with every change of the content,
// although the content itself may be older: after a move, or the removal of a later version. Every `Last-Modified` and
// listed date that `/files`, `/trees` or S3 gives for a name comes from here.

import { nextVersionTime } from './version-history.js';

/** Milliseconds since the Unix epoch. */
export interface NameTimes {
  readonly storedAt: number;
  /** When the name got this version. Absent if that was `storedAt`, and no earlier content has the same `nameSecond`. */
  readonly namedAt?: number | undefined;
}

export function nameTime({ storedAt, namedAt }: NameTimes): number {
  return namedAt ?? storedAt;
}

/**
 * The time in whole seconds, in milliseconds. S3 rounds down. `namedAt` is rounded up, because a reader may have got the
 * replaced content earlier in that second.
 */
export function nameSecond({ storedAt, namedAt }: NameTimes): number {
  return (namedAt === undefined ? Math.floor(storedAt / 1000) : Math.ceil(namedAt / 1000)) * 1000;
}

/** The `namedAt` of a move or a removal. */
export function nextNameTime(now: number, previous: NameTimes): number {
  return nextVersionTime(now, nameTime(previous) + 1);
}

/** The `namedAt` of a new version. */
export function nameTimeOfNew(storedAt: number, previous: NameTimes): number | undefined {
  return nameSecond({ storedAt }) > nameSecond(previous) ? undefined : nextNameTime(storedAt, previous);
}
