// Divides a prune into batches of one transaction each. A keep rule decides from the newest version down, so the server
// pauses its scan after a full batch. The next call resumes that scan unless the name has changed, and so a long prune
// reads each version once.

import { agreedTime, type Clock } from '../clock.js';
import { gcLimits } from '../limits/gc.js';
import { boundedMap } from '../memory/bounded-map.js';
import type { KeepRule, PruneVersionsOptions } from './keep-rule.js';
import { type DatedVersion, surplusVersions, type VersionHistory } from './version-history.js';

/** Each holds one page of rows. */
const pausedScansCountMax = 16;

export interface PruneOptions extends PruneVersionsOptions {
  /** The time of an upcoming version. The rule counts it as if it existed, to free space in advance. */
  readonly next?: number | undefined;
  /** Set for the rule of a namespace. An explicit prune does not wait for a grace period. */
  readonly obeysGrace?: boolean | undefined;
}

export interface PrunedHistory<Version extends DatedVersion> extends VersionHistory<Version> {
  readonly id: string;
  /** Of the name's row. */
  readonly revision: number;
  /** Returns the row's new revision, or undefined after a conflict. */
  remove(versions: readonly Version[]): Promise<number | undefined>;
}

export class PruneBatches<Version extends DatedVersion> {
  readonly #paused = boundedMap<string, AsyncIterator<Version>>(pausedScansCountMax);

  constructor(private readonly clock: Pick<Clock, 'now' | 'agreed'>) {}

  /** Removes and returns up to `prunedPerTxnCountMax` versions, newest first. Undefined after a conflict. */
  async prune(
    history: PrunedHistory<Version>,
    rule: KeepRule,
    { before = Number.POSITIVE_INFINITY, ...options }: PruneOptions,
  ): Promise<Version[] | undefined> {
    const keyAt = (...position: number[]) => JSON.stringify([history.id, rule, options, position]);
    const key = keyAt(history.revision, before);
    const scan = this.#paused.peek(key) ?? dueVersions(history, rule, agreedTime(this.clock).earliest, options);
    this.#paused.delete(key);
    const batch: Version[] = [];
    const isFull = () => batch.length === gcLimits.prunedPerTxnCountMax;
    while (!isFull()) {
      const step = await scan.next();
      if (step.done) break;
      if (step.value.version < before) batch.push(step.value);
    }
    const revision = options.isDryRun || batch.length === 0 ? history.revision : await history.remove(batch);
    if (revision === undefined) return undefined;
    if (isFull()) this.#paused.set(keyAt(revision, batch.at(-1)!.version), scan);
    return batch;
  }
}

async function* dueVersions<Version extends DatedVersion>(
  history: VersionHistory<Version>,
  rule: KeepRule,
  now: number,
  { next, obeysGrace }: PruneOptions,
): AsyncGenerator<Version> {
  for await (const { version, keptUntil, sparedUntil, isLastComplete } of surplusVersions(history, rule, now, next)) {
    if (!isLastComplete && keptUntil <= now && (!obeysGrace || sparedUntil <= now)) yield version;
  }
}
