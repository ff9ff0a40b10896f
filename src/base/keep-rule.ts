// Which versions of a name stay when old ones are let go by rule. A version stays if any part of the rule keeps it, and the
// newest always does. The answer depends on the versions alone, and not on the time at which it is asked for. Removing some of
// the versions that are to go changes nothing for the others, so that an interrupted removal can simply be done again.

import { dateAt } from './clock.js';
import { CairnError } from './errors.js';
import { limits } from './limits.js';

/** Numbers of versions to keep; 0 is the same as undefined. Days, weeks and months without a version do not count. */
export interface KeepRule {
  /** The newest ones. */
  readonly last?: number | undefined;
  /** The newest one of each day, in UTC. */
  readonly daily?: number | undefined;
  /** The newest one of each week, which begins on Monday. */
  readonly weekly?: number | undefined;
  readonly monthly?: number | undefined;
}

export interface DatedVersion {
  readonly version: number;
  /** Milliseconds since the Unix epoch. */
  readonly storedAt: number;
}

/**
 * The time of a new version. A clock that is slightly behind that of the previous version's writer does not reverse their order. A larger
 * difference means that one of the two readings is wrong, and a wrong one must not spread to later versions.
 */
export function nextVersionTime(now: number, previous = 0): number {
  return previous - now <= limits.clockSkewMillisecondsMax ? Math.max(now, previous) : now;
}

const dayMilliseconds = 24 * 3600 * 1000;
const dayOf = (time: number) => Math.floor(time / dayMilliseconds);

/** Versions with the same number are of the same period. */
const periodOf: Readonly<Record<keyof KeepRule, (time: number, index: number) => number>> = {
  last: (_, index) => index,
  daily: dayOf,
  // Unix time began on a Thursday.
  weekly: (time) => Math.floor((dayOf(time) + 3) / 7),
  monthly: (time) => 12 * dateAt(time).getUTCFullYear() + dateAt(time).getUTCMonth(),
};

const parts = Object.keys(periodOf) as (keyof KeepRule)[];

/** Returns a function that takes the times of all versions one by one, the newest first, and says of each whether it stays. */
export function keeping(rule: KeepRule): (storedAt: number) => boolean {
  const periods = parts.map((part) => ({ of: periodOf[part], left: rule[part] ?? 0, seen: new Set<number>() }));
  let index = 0;
  return (storedAt) => {
    let isKept = index === 0;
    for (const period of periods) {
      const current = period.of(storedAt, index);
      if (period.left === 0 || period.seen.has(current)) continue;
      // A version with a wrong time may lie between two of the same period.
      period.seen.add(current);
      period.left -= 1;
      isKept = true;
    }
    index += 1;
    return isKept;
  };
}

/**
 * The first versions that the rule lets go, as many as are removed together, of those older than `before`. One that is to come at the
 * time `next` counts already.
 */
export async function unkept<Version extends DatedVersion>(
  newestFirst: AsyncIterable<Version>,
  rule: KeepRule,
  before = Number.POSITIVE_INFINITY,
  next?: number,
): Promise<Version[]> {
  const keeps = keeping(rule);
  if (next !== undefined) keeps(next);
  const found: Version[] = [];
  for await (const version of newestFirst) {
    if (!keeps(version.storedAt) && version.version < before) found.push(version);
    if (found.length === limits.prunedPerTxnCountMax) break;
  }
  return found;
}

/** Throws `invalid_argument` for a rule that keeps nothing, or something other than whole numbers. */
export function checkKeepRule(rule: KeepRule): void {
  const counts = parts.map((part) => rule[part] ?? 0);
  if (!counts.every((count) => Number.isSafeInteger(count) && count >= 0)) {
    throw new CairnError('invalid_argument', 'versions to keep are counted in whole numbers');
  }
  if (counts.some((count) => count > 0)) return;
  const message = 'nothing was removed: say how many versions to keep, of the last, or one a day, week or month';
  throw new CairnError('invalid_argument', message);
}
