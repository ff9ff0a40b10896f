// The steps that all kinds of versioned names share on the server: dating a new version, and deciding when a keep rule
// removes an old one. Whatever this file adds to the rule's counts only keeps more.

import { healthLimits } from '../limits/health.js';
import { type ExpiringVersions, type KeepRule, retentionFilter } from './keep-rule.js';

/** How long a namespace's rule spares the versions that it would remove because of a move or a restore. */
const graceMilliseconds = 24 * 3600 * 1000;

export interface DatedVersion {
  readonly version: number;
  /** Milliseconds since the Unix epoch. */
  readonly storedAt: number;
  /** A restore has added this version. */
  readonly isRestored?: boolean | undefined;
}

/** A move that brought a file under a stricter rule. */
export interface RuleChange {
  /** The file's latest version at that time. */
  readonly version: number;
  readonly at: number;
}

/** The versions of one name. */
export interface VersionHistory<Version extends DatedVersion> {
  readonly newestFirst: AsyncIterable<Version>;
  readonly moved?: RuleChange | undefined;
  /** Undefined if all versions are complete. */
  readonly isComplete?: (version: Version) => boolean;
}

/** A version that none of the rule's counts selects. It stays until both times have passed. */
export interface SurplusVersion<Version> {
  readonly version: Version;
  /** The end of the rule's `withinSeconds`, or 0. */
  readonly keptUntil: number;
  /** The end of its grace period, or 0. Infinite for the newest complete version. */
  readonly sparedUntil: number;
}

/**
 * Returns the timestamp for a new version. A clock slightly behind the previous writer's does not reverse their order.
 * A larger skew means that one clock is wrong, and its error must not propagate to later versions.
 */
export function nextVersionTime(now: number, previous = 0): number {
  return previous - now <= healthLimits.clockSkewMillisecondsMax ? Math.max(now, previous) : now;
}

/** Yields them newest first. If `next` is given, the rule also counts a version about to be added with that timestamp. */
export async function* surplusVersions<Version extends DatedVersion>(
  { newestFirst, moved, isComplete }: VersionHistory<Version>,
  rule: KeepRule,
  now: number,
  next?: number,
): AsyncGenerator<SurplusVersion<Version>> {
  const keeps = retentionFilter(rule);
  if (next !== undefined) keeps(next);
  let replacedAt = next ?? now;
  // The newest complete version stays. One that a restore has displaced from that role gets the restore's grace period.
  let completeSparedUntil = next === undefined ? Number.POSITIVE_INFINITY : 0;
  // Below a recent restore, a second filter starts to count, and so selects what the rule kept before that restore.
  let restore: { readonly until: number; readonly kept: typeof keeps } | undefined;
  for await (const version of newestFirst) {
    const { storedAt, isRestored } = version;
    let sparedUntil = restore?.kept(storedAt) ? restore.until : 0;
    const graceEnd = isRestored && storedAt + graceMilliseconds > now ? storedAt + graceMilliseconds : 0;
    if (graceEnd > 0) restore = { until: graceEnd, kept: retentionFilter(rule) };
    sparedUntil = Math.max(sparedUntil, graceEnd);
    if (moved && version.version <= moved.version) sparedUntil = Math.max(sparedUntil, moved.at + graceMilliseconds);
    if (isComplete?.(version))
      [sparedUntil, completeSparedUntil] = [Math.max(sparedUntil, completeSparedUntil), graceEnd];
    const keptUntil = rule.withinSeconds ? replacedAt + rule.withinSeconds * 1000 : 0;
    replacedAt = storedAt;
    if (!keeps(storedAt)) yield { version, keptUntil, sparedUntil };
  }
}

/** Sums up the versions in a grace period, also those that `withinSeconds` keeps longer. Undefined if there are none. */
export async function expiringVersions(
  surplus: AsyncIterable<SurplusVersion<unknown>>,
  now: number,
): Promise<ExpiringVersions | undefined> {
  let sum: ExpiringVersions | undefined;
  for await (const { keptUntil, sparedUntil } of surplus) {
    if (Number.isFinite(sparedUntil) && sparedUntil > now)
      sum = addExpiring(sum, { count: 1, at: Math.max(sparedUntil, keptUntil) });
  }
  return sum;
}

export function addExpiring(
  a: ExpiringVersions | undefined,
  b: ExpiringVersions | undefined,
): ExpiringVersions | undefined {
  return a && b ? { count: a.count + b.count, at: Math.min(a.at, b.at) } : (a ?? b);
}
