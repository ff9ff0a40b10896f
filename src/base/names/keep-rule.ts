// Retention policy for pruning the versions of a name. A version is retained if any clause of the rule selects it; the
// newest is always retained. The result depends only on the versions, not on the current time. Deleting some pruned
// versions does not change the result for the others, so an interrupted prune can simply be rerun.

import { dateAt } from '../clock.js';
import { CairnError } from '../errors.js';

/** How many versions to keep; 0 means the same as undefined. Days, weeks and months without a version do not count. */
export interface KeepRule {
  /** The most recent versions. */
  readonly last?: number | undefined;
  /** The newest version of each day, in UTC. */
  readonly daily?: number | undefined;
  /** The newest version of each week. Weeks start on Monday. */
  readonly weekly?: number | undefined;
  readonly monthly?: number | undefined;
}

export interface ListVersionsOptions {
  /** Only versions older than this one. */
  readonly before?: number | undefined;
  readonly limit: number;
}

export interface PruneVersionsOptions extends Pick<ListVersionsOptions, 'before'> {
  readonly isDryRun?: boolean | undefined;
}

export interface DatedVersion {
  readonly version: number;
  /** Milliseconds since the Unix epoch. */
  readonly storedAt: number;
}

const dayMilliseconds = 24 * 3600 * 1000;
const dayOf = (time: number) => Math.floor(time / dayMilliseconds);

/** Maps a version to the number of its period. */
const periodOf: Readonly<Record<keyof KeepRule, (time: number, index: number) => number>> = {
  last: (_, index) => index,
  daily: dayOf,
  // Unix time began on a Thursday.
  weekly: (time) => Math.floor((dayOf(time) + 3) / 7),
  monthly: (time) => 12 * dateAt(time).getUTCFullYear() + dateAt(time).getUTCMonth(),
};

const clauses = Object.keys(periodOf) as (keyof KeepRule)[];

/** Returns a stateful predicate. Call it with each version's time, newest first, to learn whether it is retained. */
export function retentionFilter(rule: KeepRule): (storedAt: number) => boolean {
  const periods = clauses.map((clause) => ({ of: periodOf[clause], left: rule[clause] ?? 0, seen: new Set<number>() }));
  let index = 0;
  return (storedAt) => {
    let isKept = index === 0;
    for (const period of periods) {
      const current = period.of(storedAt, index);
      if (period.left === 0 || period.seen.has(current)) continue;
      // Periods go in a set because a version with a wrong timestamp may sit between two of the same period.
      period.seen.add(current);
      period.left -= 1;
      isKept = true;
    }
    index += 1;
    return isKept;
  };
}

/** Throws `invalid_argument` if the rule keeps nothing, or has a count that is not a non-negative integer. */
export function checkKeepRule(rule: KeepRule): void {
  const counts = clauses.map((clause) => rule[clause] ?? 0);
  if (!counts.every((count) => Number.isSafeInteger(count) && count >= 0)) {
    throw new CairnError('invalid_argument', 'the number of versions to keep must be a non-negative integer');
  }
  if (counts.some((count) => count > 0)) return;
  const message = 'nothing was removed: specify how many versions to keep (last, daily, weekly or monthly)';
  throw new CairnError('invalid_argument', message);
}

/** Only the clauses that keep something. Undefined if there are none. */
export function effectiveRule(rule: KeepRule = {}): KeepRule | undefined {
  const given = clauses.filter((clause) => rule[clause]);
  return given.length === 0 ? undefined : Object.fromEntries(given.map((clause) => [clause, rule[clause]]));
}

/** The form of a rule in an RPC. */
export function withAllClauses({
  last = 0,
  daily = 0,
  weekly = 0,
  monthly = 0,
}: KeepRule): Record<keyof KeepRule, number> {
  return { last, daily, weekly, monthly };
}
