// The steps that all kinds of versioned names share on the server: dating a new version, and deciding when a keep rule
// removes an old one. Whatever this file adds to the rule's counts only keeps more.

import { healthLimits } from '../limits/health.js';
import { type ExpiringVersions, type KeepRule, retentionFilter } from './keep-rule.js';

/** How long versions are spared that a delete would remove, or a namespace's rule because of a move or a restore. */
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
  /** The end of its grace period, or 0. */
  readonly sparedUntil: number;
  /** The newest complete version stays whatever the times say, unless a version is about to be added. */
  readonly isLastComplete: boolean;
}

/**
 * Returns the timestamp for a new version. A clock slightly behind the previous writer's does not reverse their order.
 * A larger skew means that one clock is wrong, and its error must not propagate to later versions.
 */
export function nextVersionTime(now: number, previous = 0): number {
  return previous - now <= healthLimits.clockSkewMillisecondsMax ? Math.max(now, previous) : now;
}

/**
 * How long the versions of a deleted file are spared, in milliseconds. A file with one version is as a rule temporary, so only
 * `withinSeconds` spares it.
 */
export function graceAfterDelete(versionsCount: number, rule: KeepRule | undefined): number {
  return Math.max(versionsCount > 1 ? graceMilliseconds : 0, (rule?.withinSeconds ?? 0) * 1000);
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
  const sparedAsDisplaced = displacedGrace(rule);
  const sparedAsComplete = completeGrace();
  let hasNewerComplete = next !== undefined;
  let replacedAt = next ?? now;
  // The three functions above have state, so they also see the versions that the rule keeps.
  for await (const version of newestFirst) {
    const restoreGraceEnd = restoreGraceEndOf(version, now);
    const isWhole = isComplete?.(version) ?? false;
    const isLastComplete = isWhole && !hasNewerComplete;
    hasNewerComplete ||= isWhole;
    const sparedUntil = Math.max(
      restoreGraceEnd,
      moveGraceEndOf(version, moved),
      sparedAsDisplaced(version.storedAt, restoreGraceEnd),
      isWhole ? sparedAsComplete(restoreGraceEnd) : 0,
    );
    const keptUntil = rule.withinSeconds ? replacedAt + rule.withinSeconds * 1000 : 0;
    replacedAt = version.storedAt;
    if (!keeps(version.storedAt)) yield { version, keptUntil, sparedUntil, isLastComplete };
  }
}

/** The end of the grace period of the restore that added the version. 0 if no restore did, or if the period is over. */
function restoreGraceEndOf({ isRestored, storedAt }: DatedVersion, now: number): number {
  const end = storedAt + graceMilliseconds;
  return isRestored && end > now ? end : 0;
}

/** The end of the move's grace period. 0 unless the version existed at the move. */
function moveGraceEndOf({ version }: DatedVersion, moved: RuleChange | undefined): number {
  return moved !== undefined && version <= moved.version ? moved.at + graceMilliseconds : 0;
}

/**
 * Spares what the rule kept before a restore, for that restore's grace period. Call the result with each version, newest
 * first. It returns until when the version is spared, or 0.
 */
function displacedGrace(rule: KeepRule): (storedAt: number, restoreGraceEnd: number) => number {
  // The nearest newer restore in its grace period. Its filter counts only the versions that are older than it.
  let restore: { readonly graceEnd: number; readonly keptBefore: (storedAt: number) => boolean } | undefined;
  return (storedAt, restoreGraceEnd) => {
    const sparedUntil = restore?.keptBefore(storedAt) ? restore.graceEnd : 0;
    if (restoreGraceEnd > 0) restore = { graceEnd: restoreGraceEnd, keptBefore: retentionFilter(rule) };
    return sparedUntil;
  };
}

/**
 * Gives a restore's grace period to the version that was the newest complete one before it. Call the result with each
 * complete version, newest first.
 */
function completeGrace(): (restoreGraceEnd: number) => number {
  let nextSparedUntil = 0;
  return (restoreGraceEnd) => {
    const sparedUntil = nextSparedUntil;
    nextSparedUntil = restoreGraceEnd;
    return sparedUntil;
  };
}

/** Sums up the versions in a grace period, also those that `withinSeconds` keeps longer. Undefined if there are none. */
export async function expiringVersions(
  surplus: AsyncIterable<SurplusVersion<unknown>>,
  now: number,
): Promise<ExpiringVersions | undefined> {
  let sum: ExpiringVersions | undefined;
  for await (const { keptUntil, sparedUntil, isLastComplete } of surplus) {
    if (!isLastComplete && sparedUntil > now)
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
