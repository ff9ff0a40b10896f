// Plans a three-way update: which of the new version's changes a checkout applies, and which are conflicts. It only reads.
//
// Each changed path has the states that it may have without a local change: that of the directory's version, and those that an
// unfinished update may have written. If the local entry has one of them, the update takes the new entry. Otherwise the local
// entry stays, and is a conflict unless it equals the new one. A directory counts as absent: only the entries in it matter.

import { existsSync, readdirSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { comparePaths, isAtOrBelowPath, type TreeItem } from '../../format/tree/tree-item.js';
import { type BaseVersion, baseVersionOf, isPartialFor } from '../sync/directory-origin.js';
import type { Excludes } from '../sync/sync-excludes.js';
import type { CheckoutFlags } from './checkout-guard.js';
import { isAtOrBelow } from './checkout-record.js';
import { ancestorsOf, LocalEntries } from './local-entries.js';
import {
  absent,
  type Changes,
  type ChangesDeps,
  changesFrom,
  changesSince,
  hasDiverged,
  stateOf,
} from './version-changes.js';

export interface UpdatePlan {
  /** The paths of the tree's entries that the checkout visits. */
  readonly writes: ReadonlySet<string>;
  /** The size of their files. */
  readonly bytes: number;
  /** The local entries that it may replace or remove, with their stamps. */
  readonly stamps: ReadonlyMap<string, string>;
  /** The entries that the version has removed, and the directories that go if they are empty. The deepest come first. */
  readonly removals: readonly string[];
  /** The conflicts that the user must settle. None is below another. */
  readonly conflicts: readonly string[];
  /** The paths that are unsettled until the update has finished. */
  readonly pending: Changes;
  /** Those of them that stay unsettled. */
  readonly unsettled: Changes;
}

export interface UpdateDeps extends ChangesDeps {
  readonly flags: CheckoutFlags;
  readonly excludes: Excludes | undefined;
  onWarning(message: string): void;
}

const refusal = (why: string, folder: string) =>
  new CairnError(
    'failed_precondition',
    `cannot tell the local changes, because ${why}: run a checkout ${folder === '' ? '' : `with --path ${formatPath(folder)} and `}without --update, which keeps edited and new files, but also those that others have deleted`,
  );

/** The version that an update starts from. Undefined for an absent or empty directory. `directory` is a real path. */
export function updateBaseOf(directory: string, name: string | undefined, folder: string): BaseVersion | undefined {
  if (name === undefined) throw new CairnError('invalid_argument', 'an update needs the name of a tree, not a digest');
  const base = baseVersionOf(directory, name);
  if (!existsSync(directory) || readdirSync(directory).length === 0) return undefined;
  if (base === undefined) throw refusal(`the directory is no checkout or sync of ${name}`, folder);
  if (base.isInterrupted) throw refusal('the last checkout was interrupted', base.folder);
  if (folder === base.folder) return base;
  const part = base.folder === '' ? 'all' : `the folder ${formatPath(base.folder)}`;
  throw new CairnError('failed_precondition', `the directory has ${part} of ${name}: update it without --path`);
}

export async function planUpdate(deps: UpdateDeps, base: BaseVersion | undefined): Promise<UpdatePlan> {
  const { directory, reader, record, flags, excludes, signal } = deps;
  if (base !== undefined && (await hasDiverged(deps, base))) {
    const why = `${base.name} has lost the directory's version ${base.version}, as after a restore. Copy the directory, which may have the only copy of that`;
    throw refusal(why, base.folder);
  }
  const changes = await (base === undefined ? changesFrom([], reader) : changesSince(deps, base));
  if (changes === undefined) throw refusal(`the server no longer has ${base!.name}@${base!.version}`, base!.folder);
  // What a partial checkout has left out is not a local deletion.
  const isPartial = base !== undefined && isPartialFor(directory, base.name);
  const written = isPartial && base.tree && record.itemsOfLast(base.tree, base.folder);
  if (isPartial && !written) throw refusal('nothing records what the last checkout has left out', base.folder);
  const writtenPaths = written ? new Set(written.map(({ path }) => path)) : undefined;
  const theirs = new Map<string, TreeItem>();
  const theirFolders = new Set<string>();
  for await (const item of reader.items()) {
    const { path, kind } = item;
    if (writtenPaths?.has(path) === false) changes.set(path, [...(changes.get(path) ?? [stateOf(item)]), absent]);
    if (changes.has(path)) theirs.set(path, item);
    if (kind === 'directory') theirFolders.add(path);
    for (const above of ancestorsOf(path)) theirFolders.add(above);
  }
  const skipped: Changes = new Map();
  const local = new LocalEntries(directory);
  for (const [path, states] of changes) {
    if (!excludes?.isExcluded(path, theirs.get(path)?.kind === 'directory')) continue;
    changes.delete(path);
    if (base?.unsettled?.has(path) || local.kindOf(path) !== undefined) skipped.set(path, states);
  }
  const entries = await local.read([...changes.keys()].sort(comparePaths), flags.cache !== false, signal);
  const planner = new Planner({ ...deps, changes, theirs, theirFolders, local, entries });
  const plan = planner.plan();
  for (const [path, states] of skipped) for (const each of [plan.pending, plan.unsettled]) each.set(path, states);
  return plan;
}

interface PlannerDeps extends Pick<UpdateDeps, 'flags' | 'onWarning'> {
  readonly changes: Changes;
  /** The new version's entries at the changed paths. */
  readonly theirs: ReadonlyMap<string, TreeItem>;
  readonly theirFolders: ReadonlySet<string>;
  readonly local: LocalEntries;
  readonly entries: Awaited<ReturnType<LocalEntries['read']>>;
}

const weak = (state: string) => (state === 'directory' ? absent : state);

class Planner {
  readonly #writes = new Set<string>();
  readonly #stamps = new Map<string, string>();
  readonly #removed = new Set<string>();
  readonly #conflicts = new Set<string>();
  readonly #pending: Changes = new Map();
  readonly #unsettled: Changes = new Map();
  readonly #usedChoices = new Set<string>();

  constructor(private readonly deps: PlannerDeps) {}

  plan(): UpdatePlan {
    const { changes, theirs, theirFolders, local, flags, onWarning } = this.deps;
    const taken = [...changes.keys()].filter((path) => this.#takes(path));
    for (const path of taken) if (weak(stateOf(theirs.get(path))) === absent) this.#remove(path);
    for (const path of taken) if (theirs.has(path) && this.#makesRoom(theirs.get(path)!)) this.#writes.add(path);
    for (const choice of [...(flags.mine ?? []), ...(flags.theirs ?? [])])
      if (!this.#usedChoices.has(choice)) onWarning(`there is no conflict at ${formatPath(choice)}`);
    // A write replaces what is in its way.
    const replaced = new Set([...this.#writes].flatMap((path) => local.blockerOf(path) ?? []));
    for (const path of this.#writes) if (this.#stamps.has(path)) replaced.add(path);
    const gone = [...this.#removed].filter((path) => local.kindOf(path) !== undefined && !isAtOrBelow(path, replaced));
    const removals = [...new Set(gone.flatMap((path) => [path, ...ancestorsOf(path)]))]
      .filter((path) => this.#stamps.has(path) || !theirFolders.has(path))
      .sort((a, b) => comparePaths(b, a));
    const conflicts = [...this.#conflicts].filter((path) => !ancestorsOf(path).some((it) => this.#conflicts.has(it)));
    const files = [...this.#writes].map((path) => theirs.get(path)!).filter((item) => item.kind === 'file');
    return {
      writes: this.#writes,
      bytes: files.reduce((sum, { digest }) => sum + digest.size, 0),
      stamps: this.#stamps,
      removals,
      conflicts: conflicts.sort(comparePaths),
      pending: this.#pending,
      unsettled: this.#unsettled,
    };
  }

  /** Whether the path gets the new version's state. */
  #takes(path: string): boolean {
    const { changes, theirs, entries } = this.deps;
    const [item, entry, bases] = [theirs.get(path), entries.get(path), changes.get(path)!];
    const [mine, wanted] = [entry?.state ?? absent, weak(stateOf(item))];
    // Only its time or an empty directory may still differ.
    if (mine === wanted && item?.kind !== 'directory' && !bases.includes('directory')) {
      if (item?.kind !== 'file' || item.modifiedAt === undefined) return false;
    } else if (mine !== wanted && !bases.some((state) => weak(state) === mine)) {
      if (item?.kind !== 'directory' && bases.every((state) => weak(state) === wanted && state !== absent))
        return false;
      if (!this.#yields(path, path)) return false;
    }
    if (entry !== undefined) this.#stamps.set(path, entry.stamp);
    this.#pending.set(path, [...new Set([...bases, stateOf(item)])]);
    return true;
  }

  #remove(path: string): void {
    const { changes, entries } = this.deps;
    if (entries.has(path) || changes.get(path)!.includes('directory')) this.#removed.add(path);
  }

  /** Whether the local entries that are in the item's way may go. */
  #makesRoom({ path, kind }: TreeItem): boolean {
    const { local } = this.deps;
    const blocker = local.blockerOf(path);
    if (blocker !== undefined && !this.#removed.has(blocker)) {
      if (!this.#yields(blocker, path)) return false;
      this.#stamps.set(blocker, local.stampOf(blocker));
    }
    if (kind === 'directory' || local.kindOf(path) !== 'directory') return true;
    const stamp = local.stampOf(path);
    const goes = (below: string) => this.#removed.has(below) && this.#stamps.get(below) === local.stampOf(below);
    if (![...local.below(path)].every(goes) && !this.#yields(path, path)) return false;
    this.#stamps.set(path, stamp);
    return true;
  }

  /** Handles a conflict of the local entry at `at` with the change of `path`. Returns whether the user gives up the former. */
  #yields(at: string, path: string): boolean {
    const { flags, changes, local } = this.deps;
    const named = local.blockerOf(at) ?? at;
    const matching = (choices: readonly string[] = []) =>
      choices.filter((top) => top === '.' || isAtOrBelowPath(named, top));
    const [mine, theirs] = [matching(flags.mine), matching(flags.theirs)];
    for (const choice of [...mine, ...theirs]) this.#usedChoices.add(choice);
    // The longer path is the more specific choice.
    const longest = (tops: string[]) => Math.max(-1, ...tops.map((top) => (top === '.' ? 0 : top.length)));
    if (longest(theirs) > longest(mine)) return true;
    this.#pending.delete(path);
    if (mine.length > 0) return false;
    this.#conflicts.add(named);
    for (const each of [named, path])
      for (const states of [this.#pending, this.#unsettled]) states.set(each, changes.get(each) ?? [absent]);
    return false;
  }
}
