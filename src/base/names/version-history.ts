// The steps that all kinds of versioned names share on the server: dating a new version, and choosing those to prune.

import { gcLimits } from '../limits/gc.js';
import { healthLimits } from '../limits/health.js';
import { type DatedVersion, type KeepRule, retentionFilter } from './keep-rule.js';

/**
 * Returns the timestamp for a new version. A clock slightly behind the previous writer's does not reverse their order.
 * A larger skew means that one clock is wrong, and its error must not propagate to later versions.
 */
export function nextVersionTime(now: number, previous = 0): number {
  return previous - now <= healthLimits.clockSkewMillisecondsMax ? Math.max(now, previous) : now;
}

/**
 * Returns the next batch of versions to prune, among those numbered below `before`. If `next` is given, the rule also
 * counts a version about to be added with that timestamp.
 */
export async function versionsToPrune<Version extends DatedVersion>(
  newestFirst: AsyncIterable<Version>,
  rule: KeepRule,
  before = Number.POSITIVE_INFINITY,
  next?: number,
): Promise<Version[]> {
  const keeps = retentionFilter(rule);
  if (next !== undefined) keeps(next);
  const found: Version[] = [];
  for await (const version of newestFirst) {
    if (!keeps(version.storedAt) && version.version < before) found.push(version);
    if (found.length === gcLimits.prunedPerTxnCountMax) break;
  }
  return found;
}
