// Decides what a checkout does, as docs/reference/checkout.md defines it. It compares the tree, the directory and its base, and
// changes no entry. A dry run prints the plan, and apply-plan.ts carries it out.
//
// An entry is untouched if it has a state of the base. Only then may it be replaced or removed without the user's word. A plain
// checkout wants the tree's state at every path. An update wants it only where the tree differs from the base.

import { lstatSync } from 'node:fs';
import type { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { ancestorsOf, isAtOrBelowPath, type TreeItem } from '../../format/tree/tree-item.js';
import { fileStats } from '../local/file-stats.js';
import { isTemporaryName } from '../local/temporary-name.js';
import { unwritable } from '../local/unwritable.js';
import { contentOf, entryOf, isSameState, modeOf } from '../sync/directory-base.js';
import { isInRecord } from '../sync/record-directory.js';
import { type BaseStates, isAtOrBelow } from './base-states.js';
import type { CheckoutFlags } from './checkout-flags.js';
import { compare } from './compare-tree.js';
import type { Difference } from './entry-worker.js';
import type { EntryWorkers } from './entry-workers.js';
import { deepStampOf, stampOf } from './place-entry.js';
import type { PreservedEntries } from './preserved-entries.js';
import { type EntryKind, entryPath, type SafeDirectory } from './safe-directory.js';
import { childrenOf, type Extra, type Place, walkBeside } from './tree-walk.js';
import type { TrustedFiles } from './trusted-files.js';

/** `conflict` is a path that both sides of an update have changed. */
export type KeptReason = 'local' | 'excluded' | 'conflict';

export interface Write {
  readonly item: TreeItem;
  readonly action: 'write' | 'replace' | 'mode' | 'time';
  /** That of the entry which it may replace. Empty requires a free name, and undefined replaces anything. */
  readonly stamp: string | undefined;
}

/** An entry that goes. Without a stamp, it goes whatever it has become. */
export interface Doomed extends Omit<Extra, 'directory'> {
  readonly stamp: string | undefined;
  /** The files and links of the base, at or below it, whose local edits go with it. */
  readonly edits: readonly string[];
}

export interface CheckoutPlan {
  /** In the order of the tree. */
  readonly writes: Write[];
  /** The entries that make way for one of another type, by path. */
  readonly obstacles: Map<string, Doomed>;
  readonly removals: Doomed[];
  /** The directories that go if they are empty then, each after those below it. */
  readonly emptied: string[];
  /** On a disk that ignores case: the paths that get the tree's spelling, each with its present name. */
  readonly respellings: Map<string, string>;
  /** What interrupted checkouts have left. */
  readonly temporaries: string[];
  readonly conflicts: Map<string, KeptReason>;
  /** The paths that cannot be written. */
  readonly failures: Map<string, CairnError>;
  /** The paths at and below which the directory keeps its old base. */
  readonly left: Set<string>;
  /** The local entries that the tree lacks. */
  readonly extras: Set<string>;
  readonly counts: { unchanged: number; extra: number; excluded: number; failed: number };
}

export interface PlanDeps {
  /** Undefined if the directory does not exist. */
  readonly root: SafeDirectory | undefined;
  readonly flags: CheckoutFlags;
  readonly base: BaseStates;
  readonly trusted: TrustedFiles;
  readonly preserved: PreservedEntries;
  readonly workers: EntryWorkers;
  readonly signal: AbortSignal;
  /** Whether the server has kept this content from a sync of the directory that gave no base. */
  isStored(path: string, content: string): Promise<boolean>;
  onWarning(message: string): void;
}

/** A file or link on the disk. `content` is as in `contentOf`, and undefined if the entry is unreadable or of another type. */
interface Local {
  readonly content: string | undefined;
  readonly mode: string;
  readonly stamp: string;
}

/** An entry in the way of one of another type. */
interface Obstacle extends Doomed {
  readonly isUntouched: boolean;
  readonly isPreserved: boolean;
}

/** `items` are those of the tree that are not excluded. */
export function planCheckout(deps: PlanDeps, items: AsyncIterable<TreeItem>): Promise<CheckoutPlan> {
  return new Planner(deps).run(items);
}

class Planner {
  readonly #plan: CheckoutPlan = {
    writes: [],
    obstacles: new Map(),
    removals: [],
    emptied: [],
    respellings: new Map(),
    temporaries: [],
    conflicts: new Map(),
    failures: new Map(),
    left: new Set(),
    extras: new Set(),
    counts: { unchanged: 0, extra: 0, excluded: 0, failed: 0 },
  };
  /** What stands where the tree has a directory. */
  readonly #blockers = new Map<string, Obstacle>();
  readonly #respelled = new Map<string, string>();
  readonly #usedChoices = new Set<string>();

  constructor(private readonly deps: PlanDeps) {}

  async run(items: AsyncIterable<TreeItem>): Promise<CheckoutPlan> {
    const { root, base, flags, workers, trusted, signal, onWarning } = this.deps;
    const plan = this.#plan;
    const steps = walkBeside(items, {
      root,
      foldsCase: base.foldsCase,
      enter: (directory, name, path, kind) => kind && this.#enter({ directory, name, path, kind }),
      respell: (path, name) => this.#respelled.set(path, name),
      fail: (path, error) => plan.failures.set(path, error),
    });
    for await (const batch of compare(steps, workers, signal, trusted.compare)) {
      const differing: [Place, readonly Difference[]][] = [];
      const extras: Extra[] = [];
      for (const step of batch) {
        if (step === 'pause') continue;
        if ('extra' in step) extras.push(step.extra);
        else if (this.#differs(step.place, step.found))
          differing.push([step.place, 'failure' in step.found ? ['content'] : step.found]);
        else step.place.directory?.release();
      }
      const locals = await this.#identify(differing.map(([place]) => entryAt(place)));
      for (const [i, [place, differences]] of differing.entries()) {
        await this.#guarded(place.item.path, () => this.#planWrite(place, differences, locals[i]));
        place.directory?.release();
      }
      await this.#planExtras(extras);
      for (const { directory } of extras) directory.release();
    }
    for (const choice of [...(flags.mine ?? []), ...(flags.theirs ?? [])])
      if (!this.#usedChoices.has(choice)) onWarning(`there is no conflict at ${formatPath(choice)}`);
    return plan;
  }

  async #enter(entry: Extra & { readonly name: string }): Promise<SafeDirectory | undefined> {
    return this.#guarded(entry.path, async () => {
      if (entry.kind !== 'directory') return void this.#blockers.set(entry.path, await this.#obstacleOf(entry));
      return this.deps.flags.dryRun
        ? entry.directory.openChild(entry.name)
        : entry.directory.openChildByForce(entry.name);
    });
  }

  /** An error of the file system fails only that path. */
  async #guarded<T>(path: string, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      if (this.deps.signal.aborted) throw error;
      this.#plan.failures.set(path, unwritable(formatPath(path), error));
      return undefined;
    }
  }

  /** Counts the item unless it needs a decision. */
  #differs({ item }: Place, found: readonly Difference[] | object): boolean {
    const { counts, failures } = this.#plan;
    const isSame = Array.isArray(found) && found.length === 0;
    if (item.kind === 'file') this.deps.trusted.onCompared(item, isSame);
    if (failures.size > 0 && isAtOrBelow(item.path, failures)) {
      counts.failed++;
      return false;
    }
    if (this.#respelled.size > 0) this.#planRespelling(item.path);
    if (isSame) counts.unchanged++;
    return !isSame;
  }

  /** An update keeps a spelling that only the user has changed. */
  #planRespelling(path: string): void {
    const { base, flags } = this.deps;
    for (const each of [path, ...ancestorsOf(path)].reverse()) {
      const name = this.#respelled.get(each);
      if (name === undefined) continue;
      const isNew = base.at(path).some((entry) => entry.kind === 'absent' || !isAtOrBelowPath(entry.path, each));
      if (isNew || !flags.update) this.#plan.respellings.set(each, name);
    }
  }

  async #planWrite(place: Place, [first]: readonly Difference[], local: Local | undefined): Promise<void> {
    const { base, flags, preserved } = this.deps;
    const { item, existing } = place;
    const { path } = item;
    const [wanted, states] = [entryOf(item), base.at(path)];
    const isNewTime = first === 'time' && states.some(({ modifiedAt }) => modifiedAt !== wanted.modifiedAt);
    if (flags.update && !isNewTime && states.every((state) => isSameState(state, wanted))) return;
    // The user has deleted what the version has changed.
    const isDeleted = flags.update === true && states.every((state) => contentOf(state) !== '');
    const write = (action: Write['action'], stamp: string | undefined) => {
      this.#plan.writes.push({ item, action, stamp: flags.force ? undefined : stamp });
    };
    let obstacle = this.#blockerOf(path);
    if (obstacle === undefined && existing !== undefined && existing !== item.kind)
      obstacle = await this.#obstacleOf(entryAt(place)!);
    if (obstacle !== undefined) {
      const mayGo = (obstacle.isUntouched && !(isDeleted && obstacle.path !== path)) || flags.delete === true;
      if (!this.#mayDestroy(obstacle.path, mayGo, obstacle.isPreserved)) return;
      this.#plan.obstacles.set(obstacle.path, obstacle);
      write(obstacle.path === path ? 'replace' : 'write', '');
    } else if (local === undefined) {
      if (this.#mayDestroy(path, !isDeleted, false)) write('write', '');
    } else {
      const hasContent = local.content === contentOf(wanted);
      const isHarmless = hasContent && (!flags.update || local.mode === modeOf(wanted));
      const mayGo = isHarmless || (flags.delete && item.kind === 'symlink') || (await this.#isUntouched(path, local));
      const isAttribute = first === 'mode' || first === 'time';
      if (this.#mayDestroy(path, mayGo, first !== 'mode' && preserved.forbidsUpdate(path)))
        write(isAttribute ? first : 'replace', local.stamp);
    }
  }

  #blockerOf(path: string): Obstacle | undefined {
    if (this.#blockers.size === 0) return undefined;
    return [path, ...ancestorsOf(path)].map((each) => this.#blockers.get(each)).find(Boolean);
  }

  /** Whether the local state of the path may go. If not, that is a conflict, unless the user has settled it. */
  #mayDestroy(path: string, mayGo: boolean, isPreserved: boolean): boolean {
    const { force, update, mine = [], theirs = [] } = this.deps.flags;
    if (!isPreserved && (mayGo || force)) return true;
    if (!isPreserved) {
      // The longer path is the more specific choice.
      const [forMine, forTheirs] = [mine, theirs].map((choices) => {
        const matching = choices.filter((top) => top === '.' || isAtOrBelowPath(path, top));
        for (const choice of matching) this.#usedChoices.add(choice);
        return Math.max(-1, ...matching.map((top) => (top === '.' ? 0 : top.length)));
      }) as [number, number];
      if (Math.max(forMine, forTheirs) >= 0) return forTheirs > forMine;
    }
    this.#plan.conflicts.set(path, isPreserved ? 'excluded' : update ? 'conflict' : 'local');
    this.#plan.left.add(path);
    return false;
  }

  async #isUntouched(path: string, { content, mode }: Local): Promise<boolean> {
    const { base, flags, isStored } = this.deps;
    if (content === undefined) return false;
    const states = base.at(path).filter((state) => contentOf(state) === content);
    if (flags.update) return states.some((state) => modeOf(state) === mode);
    return states.length > 0 || isStored(path, content);
  }

  async #obstacleOf(entry: Extra): Promise<Obstacle> {
    const { name, path, kind, directory } = entry;
    const { base, flags, preserved } = this.deps;
    const isForced = flags.force || flags.delete;
    // The stamp comes first, so that it shows any later change.
    const stamp = isForced ? undefined : deepStampOf(directory.path, String(name));
    const { isUntouched, edits } = await this.#inspect([entry]);
    let isPreserved = true;
    try {
      isPreserved = preserved.isAtOrBelow(entry);
    } catch {
      // An unreadable directory may contain excluded entries.
    }
    // In an update, a directory in the place of the base's file is a local change, even if it is empty.
    const isRetyped = flags.update && kind === 'directory' && base.at(path).every((state) => contentOf(state) !== '');
    return { name, path, kind, stamp, edits, isUntouched: isUntouched && !isRetyped, isPreserved };
  }

  /** Examines the files and links at and below the entries. Where they go in any case, it reads only those of the base. */
  async #inspect(entries: Iterable<Extra>): Promise<{ isUntouched: boolean; edits: string[] }> {
    const { base, flags } = this.deps;
    const found = { isUntouched: true, edits: [] as string[] };
    const files: Extra[] = [];
    for (const entry of entries) {
      if (typeof entry.name === 'string' && isTemporaryName(entry.name)) continue;
      if (typeof entry.name !== 'string' || ((flags.force || flags.delete) && base.below(entry.path) === 'none')) {
        found.isUntouched = false;
      } else if (entry.kind !== 'directory') files.push(entry);
      else {
        const below = await this.#inside(entry, (children) => this.#inspect(children));
        found.isUntouched &&= below.isUntouched;
        found.edits = found.edits.concat(below.edits);
      }
    }
    for (const [i, local] of (await this.#identify(files)).entries()) {
      const { path } = files[i]!;
      if (await this.#isUntouched(path, local!)) continue;
      found.isUntouched = false;
      if (local!.content !== undefined && base.below(path) !== 'none') found.edits.push(path);
    }
    return found;
  }

  /** The directory is open until the work ends. */
  async #inside<T>(entry: Extra, work: (children: readonly Extra[]) => Promise<T>): Promise<T> {
    const children = childrenOf(entry, !this.deps.flags.dryRun).map((child) => {
      child.directory.retain();
      return child;
    });
    const all = [...children];
    try {
      return await work(all);
    } finally {
      for (const { directory } of all) directory.release();
    }
  }

  /** Decides on entries that the tree lacks. */
  async #planExtras(entries: readonly Extra[]): Promise<void> {
    const { base, flags, preserved } = this.deps;
    const plan = this.#plan;
    const withdrawn: Extra[] = [];
    for (const entry of entries) {
      const { name, path, kind } = entry;
      if (typeof name === 'string' && isInRecord(name)) continue;
      if (typeof name === 'string' && isTemporaryName(name)) {
        plan.temporaries.push(path);
        continue;
      }
      plan.extras.add(path);
      const inBase = typeof name === 'string' ? base.below(path) : 'none';
      const isWithdrawn = inBase === 'own' || (inBase === 'foreign' && flags.update);
      if (!isWithdrawn && !flags.delete) {
        if (!flags.update) plan.counts.extra++;
        if (inBase === 'foreign') plan.left.add(path);
      } else if (preserved.has(entry)) this.#preserve(entry);
      else if (flags.delete) await this.#guarded(path, () => this.#planDeletion(entry));
      else if (kind === 'directory') {
        await this.#guarded(path, () => this.#inside(entry, (children) => this.#planExtras(children)));
        // Unless it is the user's directory in the place of the base's file.
        if (base.at(path).some((state) => contentOf(state) === '')) plan.emptied.push(path);
      } else if (base.at(path).some((state) => contentOf(state) !== '')) withdrawn.push(entry);
      else if (!flags.update) plan.counts.extra++;
    }
    for (const [i, local] of (await this.#identify(withdrawn)).entries()) {
      const { name, path, kind } = withdrawn[i]!;
      const isUntouched = await this.#isUntouched(path, local!);
      if (!this.#mayDestroy(path, isUntouched, false)) continue;
      plan.removals.push({ name, path, kind, stamp: local!.stamp, edits: isUntouched || flags.update ? [] : [path] });
    }
  }

  async #planDeletion(entry: Extra): Promise<void> {
    const { name, path, kind } = entry;
    if (this.deps.preserved.isAtOrBelow(entry)) return this.#inside(entry, (children) => this.#planExtras(children));
    const { edits } = await this.#inspect([entry]);
    this.#plan.removals.push({ name, path, kind, stamp: undefined, edits });
  }

  /** Names an entry of the base, since its exclusion may withdraw a secret. */
  #preserve(entry: Extra): void {
    const { base, preserved, onWarning } = this.deps;
    this.#plan.counts.excluded++;
    if (!preserved.isExcludedByVersion(entry) || base.below(entry.path) === 'none') return;
    onWarning(
      `kept ${formatPath(entry.path)} of an earlier version, because this version excludes it: delete it yourself if it was published by mistake`,
    );
  }

  /** One result for each entry. It is undefined for an absent entry and for a directory. */
  async #identify(entries: readonly (Extra | undefined)[]): Promise<(Local | undefined)[]> {
    const { trusted, workers, flags } = this.deps;
    const unread: { readonly directory: string; readonly name: string; readonly index: number }[] = [];
    const found = entries.map((entry, index): Local | undefined => {
      if (entry === undefined || entry.kind === 'directory') return undefined;
      const [directory, name] = [entry.directory.path, String(entry.name)];
      // The stamp comes first, so that it shows any later change.
      const stamp = stampOf(directory, name);
      const status = lstatSync(entryPath(directory, name), { throwIfNoEntry: false });
      const stats = status?.isFile() ? fileStats(status) : undefined;
      const content = stats && trusted.contentOf(entry.path, stats);
      if (content === undefined) unread.push({ directory, name, index });
      return { content, mode: modeOf(stats ?? {}), stamp };
    });
    if (unread.length === 0) return found;
    for (const [i, present] of (await workers.identify({ entries: unread, byForce: !flags.dryRun })).entries())
      found[unread[i]!.index] = { ...found[unread[i]!.index]!, ...present };
    return found;
  }
}

/** Undefined if nothing is there. For an empty directory of the tree, `directory` is not the parent, so it has no entry either. */
function entryAt({ item, name, directory, existing }: Place): Extra | undefined {
  const kind: EntryKind | undefined = item.kind === 'directory' ? undefined : existing;
  return directory && kind && { directory, name, path: item.path, kind };
}
