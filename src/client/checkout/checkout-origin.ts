// Keeps the directory's origin true during a checkout, so that a later update or sync loses no change of the version.

import { CairnError } from '../../base/errors.js';
import { type BaseVersion, baseVersionOf, saveCheckoutOrigin } from '../sync/directory-origin.js';
import type { Excludes } from '../sync/sync-excludes.js';
import { isAtOrBelow, itemsOf } from './checkout-record.js';
import type { UpdatePlan } from './update-plan.js';
import { type Changes, type ChangesDeps, changesFrom, changesSince, hasDiverged } from './version-changes.js';

export interface CheckoutOutcome {
  readonly isPartial: boolean;
  readonly sum: { readonly kept: number; readonly failed: number };
  /** The paths at and below which the directory differs from the tree. */
  readonly keptPaths: ReadonlySet<string>;
  /** Those of them that an exclusion protects. */
  readonly preservedPaths: ReadonlySet<string>;
}

export class CheckoutOrigin {
  #before: BaseVersion | undefined;

  constructor(
    private readonly deps: ChangesDeps & { readonly excludes: Excludes | undefined },
    /** Undefined for a tree that is given by its digest. */
    private readonly version: BaseVersion | undefined,
    private readonly plan: UpdatePlan | undefined,
  ) {}

  /** Call before the first change. An update moves to its version at once, with all that it will change as unsettled. */
  async begin(maySkip: boolean): Promise<void> {
    const { deps, version, plan } = this;
    if (plan === undefined) {
      this.#before = version && baseVersionOf(deps.directory, version.name);
      // An interrupted checkout is partial too.
      saveCheckoutOrigin(deps.directory, { ...this.#before, isInterrupted: true }, true);
      return;
    }
    await deps.record.begin();
    if (saveCheckoutOrigin(deps.directory, { ...version, unsettled: plan.pending }, maySkip)) return;
    throw new CairnError('failed_precondition', 'cannot record the update: make the cache directory of Cairn writable');
  }

  async finish(outcome: CheckoutOutcome): Promise<void> {
    const { deps, version, plan } = this;
    const { keptPaths, preservedPaths, isPartial } = outcome;
    const changes =
      plan?.pending ?? (version && keptPaths.size > 0 ? await this.#changes(version, outcome) : undefined);
    // The next sync may well lack the checkout's own patterns.
    const staysOut = (path: string) => isAtOrBelow(path, preservedPaths) && !deps.excludes?.isExcluded(path, false);
    const left = [...(changes ?? [])].filter(([path]) => isAtOrBelow(path, keptPaths) && !staysOut(path));
    const unsettled = new Map([...left, ...(plan?.unsettled ?? [])]);
    saveCheckoutOrigin(deps.directory, { ...version, unsettled }, isPartial);
  }

  /** Without a base, every entry that the checkout could not write may be a change. */
  async #changes({ folder }: BaseVersion, { sum }: CheckoutOutcome): Promise<Changes | undefined> {
    const isBase = this.#before?.folder === folder && !(await hasDiverged(this.deps, this.#before));
    const before = isBase ? this.#before : undefined;
    const changes = before && (await changesSince(this.deps, before));
    if (before === undefined) return sum.kept + sum.failed > 0 ? changesFrom([], this.deps.reader) : undefined;
    if (changes !== undefined && !before.isInterrupted) return changes;
    // The record still knows what earlier checkouts have written.
    const written = itemsOf(this.deps.record.before).filter(({ path }) => path !== '');
    return new Map([...(await changesFrom(written, this.deps.reader)), ...(changes ?? [])]);
  }
}
