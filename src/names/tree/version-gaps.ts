// Resolves a date in a history from which versions were removed. A date gives the version that was the latest at the end
// of that day, or fails. It never gives an older one, so whatever is unknown about a gap counts against the date.

import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { NamedTree, TreeNameRow } from './tree-name-rows.js';
import { dayMilliseconds, type TreeReference } from './tree-reference.js';

/** The existing versions on both sides of a reference. */
export interface Neighbors {
  /** For a date, the version that was stored last on or before that day. */
  readonly older: NamedTree | undefined;
  /** The one with the next higher number. */
  readonly newer: NamedTree | undefined;
}

/** For a date, it scans all versions: stopping at the first match would let one backdated version hide all earlier ones. */
export async function findNeighbors(
  newestFirst: AsyncIterable<NamedTree>,
  { version = 0, before }: Omit<TreeReference, 'name'>,
): Promise<Neighbors> {
  let found: Neighbors | undefined;
  let newer: NamedTree | undefined;
  for await (const older of newestFirst) {
    if (older.version < version) return { older, newer };
    if (before !== undefined && older.storedAt < before && older.storedAt > (found?.older?.storedAt ?? -Infinity))
      found = { older, newer };
    newer = older;
  }
  return found ?? { older: undefined, newer };
}

/** The `follows` of the name's next version. */
export function followsOf({ latest: { version }, last, namedAt }: TreeNameRow): NamedTree['follows'] {
  return last > version && namedAt !== undefined ? { version, since: namedAt } : undefined;
}

/** Whether a removed version may have been the latest just before `before`. */
export function isInGap({ older, newer }: Neighbors, row: TreeNameRow, before: number): boolean {
  const { version: next, follows } = newer ?? { version: row.last + 1, follows: followsOf(row) };
  if (next <= (older?.version ?? 0) + 1) return false;
  if (older === undefined) return true;
  if (follows?.version === older.version && follows.since < before) return false;
  // Without a time, only the version's own day resolves.
  return before > (older.replacedAt ?? older.storedAt + dayMilliseconds);
}

/** `what` says which version was removed. */
export function removedVersion(
  what: string,
  { older, newer }: Neighbors,
  reason: 'version_removed' | 'tree_deleted' = 'version_removed',
): CairnError {
  const left = [older, newer].flatMap((each) =>
    each ? `${each.name}@${each.version} (${formatTime(each.storedAt).slice(0, 10)})` : [],
  );
  const advice = left.length === 0 ? '' : `; ${left.join(' and ')} ${left.length === 1 ? 'exists' : 'exist'}`;
  return new CairnError('not_found', what + advice, { reason });
}
